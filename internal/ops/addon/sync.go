package addon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/generated"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
)

// Step is what a Request asks for.
type Step string

// The steps, in their order.
const (
	Review Step = "review" // change nothing
	Store  Step = "store"
	Wait   Step = "wait" // until what is stored has taken effect; it needs only Name and Timeout
)

// Request is what hactl apply wants of a master for one add-on of cluster.yaml. It and Reply pass between releases.
type Request struct {
	Step    Step          `json:"step"`
	Name    string        `json:"-"` // the command's argument
	Timeout time.Duration `json:"timeout"`

	All      bool     `json:"all,omitempty"`      // wait for all enabled add-ons and for the ingress, whatever Name is
	Restored bool     `json:"restored,omitempty"` // with All: the user's add-ons may lack their volumes and images, and are only named
	Releases []string `json:"releases,omitempty"` // with All: Helm's, as NAMESPACE/NAME, whose workloads count too

	// Renderings are the manifests, several times if they differ each time.
	Renderings [][]manifest.Source `json:"renderings,omitempty"`
	Passwords  []string            `json:"passwords,omitempty"` // see generated.Input
	Namespace  string              `json:"namespace,omitempty"`
	Remove     bool                `json:"remove,omitempty"` // the file no longer has the add-on

	Prune     bool   `json:"prune,omitempty"` // delete the objects that the manifests no longer have
	TakeOver  bool   `json:"takeOver,omitempty"`
	Recreate  bool   `json:"recreate,omitempty"`
	Confirmed string `json:"confirmed,omitempty"` // the Question of the review, once the user has said yes
}

// Reply answers a Request.
type Reply struct {
	Result
	Differs  bool     `json:"differs"` // from what is stored
	Question string   `json:"question,omitempty"`
	Notes    []string `json:"notes,omitempty"`
	Unready  *int     `json:"unready,omitempty"` // how many notes name what is not ready; nil: the release does not know All
}

// Sync answers a Request on a master.
func Sync(ctx context.Context, l layout.Layout, q Request, progress io.Writer) (*Reply, error) {
	o := q.options()
	o.Layout, o.Progress = l, progress
	if err := o.check(enabled); err != nil {
		return nil, err
	}
	return connected(o, func(s *session) (*Reply, error) {
		r, err := s.sync(ctx, q)
		return r, s.explain(err)
	})
}

func (q Request) options() Options {
	return Options{
		Name: q.Name, Namespace: q.Namespace, CreateNamespace: q.Namespace != "", Adopt: q.TakeOver, Recreate: q.Recreate,
		DryRun: q.Step != Store, NoWait: q.Step != Wait, Timeout: q.Timeout, fromFile: true,
	}
}

// Objects returns the objects of each rendering, or an error with all faults that show without a cluster.
func (q Request) Objects() (sets []*manifest.Set, err error) {
	for _, sources := range q.Renderings {
		set, err := q.options().complete(manifest.ParseAll(sources))
		if err != nil {
			return nil, err
		}
		sets = append(sets, set)
	}
	if len(sets) == 0 {
		return nil, exitcode.Errorf(exitcode.Usage, "add-on %s has no manifests", q.Name)
	}
	return sets, nil
}

func (s *session) sync(ctx context.Context, q Request) (*Reply, error) {
	reply := &Reply{Result: Result{Name: s.Name, DryRun: s.DryRun, Changes: []Change{}}}
	before, err := s.get(ctx)
	switch {
	case q.Step == Wait && q.All, q.Step == Wait && before.Wanted():
		return reply, s.ready(ctx, q, reply)
	case err != nil:
		return nil, err
	case q.Remove && !known(before), q.Step == Wait && !known(before):
		return reply, nil
	case q.Step == Wait:
		reply.Addon, err = s.wait(ctx, before.Record)
		return reply, err
	case q.Remove:
		return reply, s.submit(ctx, q, before, nil, reply)
	case before.FromFile && !before.Enabled && !before.Removed:
		reply.Notes = append(reply.Notes, fmt.Sprintf("add-on %s is disabled, and stays as it is until hactl addon enable %[1]s", s.Name))
		return reply, nil
	}
	stored, err := s.stored(ctx, before)
	if err != nil {
		return nil, err
	}
	files, err := s.withGenerated(ctx, q, stored, reply)
	if err == nil && !q.Prune {
		err = s.carry(ctx, before, stored, files, reply)
	}
	if err != nil {
		return nil, err
	}
	if before.FromFile && before.Wanted() && !q.TakeOver && !q.Recreate && sameObjects(stored, files.Unstructured()) {
		reply.Addon = new(infoOf(before)) // drift is the agents' business
		return reply, nil
	}
	return reply, s.submit(ctx, q, before, files, reply)
}

// stored returns the add-on's objects; none if it is new, or they cannot be read.
func (s *session) stored(ctx context.Context, a addons.Addon) ([]*unstructured.Unstructured, error) {
	if a.Generation == 0 || a.Err != nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	objects, err := s.store.Objects(ctx, a.Record)
	if errors.Is(err, addons.ErrUnreadable) {
		return nil, nil
	}
	return objects, err
}

// withGenerated returns the request's objects with the generated values that are stored or, failing that, in use.
func (s *session) withGenerated(ctx context.Context, q Request, stored []*unstructured.Unstructured, reply *Reply) (*manifest.Set, error) {
	sets, err := q.Objects()
	if err != nil {
		return nil, err
	} else if len(sets) == 1 {
		return sets[0], nil
	}
	in := generated.Input{Previous: slices.Clone(stored), Passwords: q.Passwords, Now: time.Now()}
	for _, set := range sets {
		in.Renderings = append(in.Renderings, set.Unstructured())
	}
	unknown := slices.DeleteFunc(sets[0].Unstructured(), func(o *unstructured.Unstructured) bool { return has(stored, o) })
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	live, err := s.live(ctx, unknown)
	if err != nil {
		return nil, err
	}
	in.Previous = append(in.Previous, live...)
	report, err := generated.Keep(in)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Refused, "%w", err)
	}
	if len(report.Kept) > 0 {
		reply.Notes = append(reply.Notes, fmt.Sprintf("add-on %s keeps the cluster's values, even if yours have changed, "+
			"where its chart renders others each time (%s); "+
			"for a real release, write helm: instead of chart:", s.Name, strings.Join(report.Kept, ", ")))
	}
	s.regenerated = report.Replaced
	if report.Renewed {
		reply.Notes = append(reply.Notes, fmt.Sprintf("add-on %s gets new certificates from its chart, because of their age", s.Name))
	}
	return sets[0], nil
}

func has(objects []*unstructured.Unstructured, o *unstructured.Unstructured) bool {
	return slices.ContainsFunc(objects, func(other *unstructured.Unstructured) bool { return addons.RefOf(other) == addons.RefOf(o) })
}

// carry adds the stored objects to files that the applier would delete without them. A Job that expires is left out,
// because it would run again.
func (s *session) carry(ctx context.Context, before addons.Addon, stored []*unstructured.Unstructured, files *manifest.Set, reply *Reply) error {
	wanted := files.Unstructured()
	dropped := slices.DeleteFunc(slices.Clone(stored), func(o *unstructured.Unstructured) bool {
		_, expires, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "ttlSecondsAfterFinished")
		return expires || has(wanted, o)
	})
	if len(dropped) == 0 || before.Removed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	spec := before.Spec
	s.edit(enabled, &spec)
	changes, err := s.dryRun(ctx, spec, wanted)
	if err = cmp.Or(err, s.refusals(changes, files)); err != nil {
		return err
	}
	var carried []string
	for _, o := range dropped {
		i := slices.IndexFunc(changes, func(c applier.Change) bool {
			ref := addons.RefOf(o)
			ref.Namespace = cmp.Or(ref.Namespace, "default")
			if c.Namespace == "" {
				ref.Namespace = ""
			}
			return c.Action == applier.Delete && c.Ref == ref
		})
		if i >= 0 {
			files.Objects = append(files.Objects, manifest.Object{Unstructured: o, File: "kept for want of --prune"})
			carried = append(carried, changes[i].String())
		}
	}
	if len(carried) > listed {
		carried = append(carried[:listed], fmt.Sprintf("%d more", len(carried)-listed))
	}
	if len(carried) > 0 {
		reply.Notes = append(reply.Notes, fmt.Sprintf("add-on %s keeps what its manifests no longer have, until --prune: %s", s.Name, strings.Join(carried, ", ")))
	}
	return nil
}

// sameObjects ignores their order.
func sameObjects(a, b []*unstructured.Unstructured) bool {
	texts := func(objects []*unstructured.Unstructured) (all []string) {
		for _, o := range objects {
			text, _ := json.Marshal(o.Object) // it came from JSON
			all = append(all, string(text))
		}
		slices.Sort(all)
		return all
	}
	return slices.Equal(texts(a), texts(b))
}

// submit reviews or stores a change. files is nil for a removal.
func (s *session) submit(ctx context.Context, q Request, before addons.Addon, files *manifest.Set, reply *Reply) error {
	s.Confirm = func(question string) (bool, error) {
		if question != q.Confirmed {
			return false, exitcode.Errorf(exitcode.Refused, "add-on %s has changed since it was reviewed, so nothing was done", s.Name).
				WithHint("the same command again")
		}
		return true, nil
	}
	s.Caution = s.Confirm
	w, spec := enabled, before.Spec
	if files == nil {
		w = removed
	}
	r, err := s.change(ctx, w, files)
	if err != nil {
		return err
	}
	s.edit(w, &spec)
	reply.Result, reply.Differs = *r, true
	reply.Question, _ = s.ask(before, spec, r.Changes)
	return nil
}

// NotFromFile is the error for an add-on of cluster.yaml whose name hactl addon apply has used.
func NotFromFile(name string) error {
	return exitcode.Errorf(exitcode.Refused, "the cluster has an add-on %s that was applied with hactl addon apply", name).
		WithHint("another name in cluster.yaml; or --take-over %s, to replace it", name)
}
