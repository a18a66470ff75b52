package addon

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/diff"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Change is what happens to one object.
type Change struct {
	addons.Ref
	Action applier.Action `json:"action"`
	Reason string         `json:"reason,omitempty"` // why it is kept, or could not be checked
	Diff   string         `json:"diff,omitempty"`   // unified; the values of Secrets are masked
	Claims []addons.Ref   `json:"claims,omitempty"` // those that it owns, and that are deleted with it

	strips bool // it is adopted, and loses fields
}

// Writes reports whether the object is created, changed or deleted.
func (c Change) Writes() bool { return c.Action != applier.Unchanged && c.Action != applier.Keep }

// review asks the API server what an add-on with that spec would change, and returns an error if it refuses an object.
// It also returns the spec to store, whose flags hold only for these changes.
func (s *session) review(ctx context.Context, stored addons.Record, spec addons.Spec, files *manifest.Set) (*Result, addons.Spec, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	r := &Result{Name: s.Name, DryRun: s.DryRun, Changes: []Change{}}
	var objects []*unstructured.Unstructured
	var err error
	switch {
	case files != nil:
		objects, r.Warnings = files.Unstructured(), files.Warnings
	case !spec.Wanted():
	case s.builtIn:
		if objects, err = s.builtIns.Render(ctx, s.Name); err == nil {
			err = s.checkBalancers(ctx, objects)
		}
	default:
		objects, err = s.store.Objects(ctx, stored)
	}
	if err != nil {
		return nil, spec, err
	}
	for _, w := range r.Warnings {
		s.say("warning: %s", w)
	}
	if len(objects) > 0 {
		s.say("checking %s with the API server", count(len(objects)))
	}
	stop := s.keepTalking("still checking")
	changes, err := s.dryRun(ctx, spec, objects)
	stop()
	if err != nil {
		return nil, spec, err
	}
	if err := s.refusals(changes, files); err != nil {
		return nil, spec, err
	}
	if i := slices.IndexFunc(changes, func(c applier.Change) bool { return c.Rival != "" }); i >= 0 {
		s.say("warning: %s is also managed by %s, which may change or delete it: make that tool forget it", changes[i].Ref, changes[i].Rival)
	}
	for _, c := range changes {
		change := Change{Ref: c.Ref, Action: c.Action, Reason: c.Reason, Claims: c.Claims, strips: c.Strips}
		if s.DryRun && change.Writes() {
			change.Diff = Unified(c.Before, c.After)
		}
		r.Changes = append(r.Changes, change)
	}
	return r, applier.Confirmed(spec, changes), nil
}

// keepTalking prints a line with the elapsed time every 10 s, until stop is called.
func (s *session) keepTalking(what string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for began := time.Now(); sleep.For(ctx, 10*time.Second); {
			s.say("%s after %v", what, time.Since(began).Round(time.Second))
		}
	})
	return func() { cancel(); wg.Wait() }
}

// Unified returns the hunks of a diff, without a header.
func Unified(before, after string) string {
	text := string(diff.Diff("", []byte(before), "", []byte(after)))
	return text[strings.Index(text, "\n@@")+1:]
}

// refusals returns an error that lists all objects that the API server refuses, with their lines if they are from files.
func (s *session) refusals(changes []applier.Change, files *manifest.Set) error {
	createNamespace := "use --namespace with --create-namespace"
	if s.fromFile {
		createNamespace = "set addons." + s.Name + ".namespace"
	}
	var faults manifest.Faults
	var others []string
	seen := map[addons.Ref]manifest.Object{}
	for _, c := range slices.SortedStableFunc(slices.Values(changes), func(a, b applier.Change) int { return a.Index - b.Index }) {
		if files == nil || c.Index < 0 {
			if c.Action == applier.Refused {
				others = append(others, plain.Text(c.String()+": "+c.Reason))
			}
			continue
		}
		o := files.Objects[c.Index]
		if first, twice := seen[c.Ref]; twice { // Dedupe cannot know which kinds have namespaces
			faults = append(faults, o.Fault("", fmt.Sprintf("is also defined at %s:%d", first.File, first.Line)))
		} else if c.Action == applier.Refused {
			faults = append(faults, locate(o, c.Reason, createNamespace)...)
		}
		seen[c.Ref] = o
	}
	switch {
	case len(faults) > 0:
		return refuse(faults)
	case len(others) > 0:
		return exitcode.Errorf(exitcode.Refused, "nothing was changed, because of these objects:\n%s", strings.Join(others, "\n"))
	}
	return nil
}

// withoutIt says what a cluster lacks without a built-in add-on.
var withoutIt = map[string]string{
	config.AddonNetwork:    "Until another pod network runs, pods cannot reach those on other nodes, and NetworkPolicies are not enforced.",
	config.AddonKubeProxy:  "Unless something replaces it, Services stop following their pods, and new ones cannot be reached.",
	config.AddonDNS:        "Pods will no longer resolve names.",
	config.AddonMetrics:    "kubectl top and autoscaling by CPU or memory will stop working.",
	config.AddonLogging:    "Logs will no longer be collected.",
	config.AddonMonitoring: "Metrics will no longer be collected, and no alert will fire.",

	config.AddonStorage:      "Volumes and their data stay. New claims will be pending, and the directories of deleted ones will not be removed.",
	config.AddonLoadBalancer: "Services of the type LoadBalancer will no longer be reachable at their addresses.",
	config.AddonIngress:      "Ingresses and Gateways stay, but nothing will serve them.",
}

// listed is how many objects a question names. It names all that hold data, and names them first.
const listed = 20

// ask returns what the user must confirm, and how; empty: nothing.
func (s *session) ask(before addons.Addon, spec addons.Spec, changes []Change) (string, steps.Confirm) {
	var adopted []string
	for _, c := range changes {
		if c.strips {
			adopted = append(adopted, c.String())
		}
	}
	list := func(title string, items []string) string {
		if len(items) == 0 {
			return ""
		}
		for _, item := range items {
			title += "\n  " + plain.Text(item)
		}
		return title + "\n"
	}
	losses := list("These objects would lose the fields from kubectl, Helm or kubeadm that their manifests lack:", adopted) +
		list("These fields would get newly generated values, and may lose a password or a CA that is in use:", s.regenerated)
	if question := s.question(before, spec, changes); question != "" || losses == "" {
		return losses + question, s.Confirm
	}
	return losses + "Apply add-on " + s.Name + "?", s.Caution
}

// question returns what the user must confirm about deletions; empty: nothing is deleted or forgotten.
func (s *session) question(before addons.Addon, spec addons.Spec, changes []Change) string {
	var data, others []string
	for _, c := range changes {
		if c.Action == applier.Delete || c.Action == applier.Recreate {
			lines := &others
			if len(c.Claims) > 0 || slices.Contains([]string{"Namespace", "CustomResourceDefinition", "PersistentVolume", "PersistentVolumeClaim"}, c.Kind) {
				lines = &data
			}
			*lines = append(*lines, "  "+plain.Text(fmt.Sprintf("%s %s", c.Action, c.Ref)))
			for _, claim := range c.Claims {
				data = append(data, "  "+plain.Text(fmt.Sprintf("delete %s, which %s owns", claim, c.Ref)))
			}
		}
	}
	deleted, shown := slices.Concat(data, others), max(listed, len(data))
	removes := spec.Removed && !before.Removed
	if len(deleted) == 0 && !removes {
		return ""
	}
	var lines []string
	if len(deleted) > 0 {
		lines = append([]string{"This would:"}, deleted[:min(len(deleted), shown)]...)
	}
	if more := len(deleted) - shown; more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more; --dry-run lists all", more))
	}
	if len(data) > 0 {
		lines = append(lines, "Everything in a namespace or volume is deleted with it, and so are all objects of a CRD's kind.")
	}
	if lack := withoutIt[s.Name]; lack != "" && before.BuiltIn && !spec.Wanted() {
		lines = append(lines, lack)
	}
	verb := "Apply"
	if spec.Removed {
		verb = "Remove"
	} else if !spec.Enabled {
		verb = "Disable"
	}
	return strings.Join(append(lines, fmt.Sprintf("%s add-on %s, which deletes %s?", verb, s.Name, count(len(deleted)))), "\n")
}

func count(objects int) string {
	if objects == 1 {
		return "1 object"
	}
	return fmt.Sprintf("%d objects", objects)
}
