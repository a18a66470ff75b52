package undelete

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/steps"
)

const (
	// temporaryVersion is added to a definition while its resources are created. It has no status subresource, so the
	// API server stores an object and its status in one write. Clients prefer every name that begins with v.
	temporaryVersion = "x-undelete"
	// formerManagers is the annotation of a definition that has got that version. It holds the managedFields, since
	// the change takes spec.versions from whoever has applied them.
	formerManagers = "hactl.dev/undelete-managers"
	// serveWithin is how long the API servers get to notice the version.
	serveWithin = 30 * time.Second
)

func hasStatus(o *unstructured.Unstructured) bool {
	status, _ := o.Object["status"].(map[string]any)
	return len(status) > 0
}

// versionNamed returns one of a definition's versions; nil: it has no such.
func versionNamed(definition *unstructured.Unstructured, name string) map[string]any {
	for _, v := range stored.Items(definition.Object, "spec", "versions") {
		if v["name"] == name {
			return v
		}
	}
	return nil
}

// withoutStatus reports whether the user wants a custom resource without its status.
func (s *session) withoutStatus(k stored.Key) bool { return custom(k) && selected(s.WithoutStatus, k) }

func hasStatusSubresource(definition *unstructured.Unstructured, version string) bool {
	_, has, _ := unstructured.NestedFieldNoCopy(versionNamed(definition, version), "subresources", "status")
	return has
}

// statusComesLate reports whether a status takes a second write. A conversion webhook would not know the temporary version.
func (s *session) statusComesLate(step *Step, content *unstructured.Unstructured) bool {
	key, _ := step.old.Definition()
	definition := s.definitions[key]
	return definition != nil && hasStatus(content) && !s.withoutStatus(step.old.Key) &&
		convertsByWebhook(definition) && hasStatusSubresource(definition, step.version.Version)
}

// planStatus decides how a custom resource that is gone gets its status.
func (s *session) planStatus(step *Step, content *unstructured.Unstructured) {
	key, _ := step.old.Definition()
	definition := s.definitions[key]
	if !hasStatus(content) || definition == nil {
		return
	}
	if s.withoutStatus(step.old.Key) {
		step.note("it has NO STATUS, so its operator takes it for new, and can overwrite its data")
		return
	}
	step.status = true
	step.note("it has its status")
	step.late = s.statusComesLate(step, content)
	step.temporary = !step.late && hasStatusSubresource(definition, step.version.Version)
	if up := s.steps[key]; step.temporary && up.Action == Keep {
		up.Action, up.Note = Update, "it serves one more version while its resources are created"
	}
}

// checkOperators refuses a step after which an operator would not know what it has done already.
func (s *session) checkOperators(step *Step) error {
	refuse := func(resource *Step, lacks, first string) error {
		return exitcode.Errorf(exitcode.Refused, "%s would come back without %s; its operator could repeat work, and overwrite data", resource.Object, lacks).
			WithHint("%s--without %s leaves this type out; if its operator may start anew: --without-status %[2]s", first, plain.Word(resource.old.Type()))
	}
	if step.late && !selected(s.OperatorStopped, step.old.Key) {
		return refuse(step, "its status, because its definition has a conversion webhook",
			"to keep the status, stop the operator as docs/undelete.md says, and add --operator-stopped "+plain.Word(step.old.Type())+"; ")
	}
	if step.exists() || !step.finished {
		return nil
	}
	for _, owner := range s.owners(step.old) {
		up := s.steps[owner.Key]
		if up == nil || up.Action != Create || !custom(owner.Key) || s.withoutStatus(owner.Key) {
			continue
		}
		if step.old.Type() == "jobs" || !up.status {
			return refuse(up, "its finished "+step.Object, "")
		}
	}
	return nil
}

// restartGenerations adapts a status to an object that had this generation, and now has the first. The status stays
// current or outdated, as it was.
func restartGenerations(status any, generation int64) {
	switch status := status.(type) {
	case []any:
		for _, item := range status {
			restartGenerations(item, generation)
		}
	case map[string]any:
		for _, field := range status {
			restartGenerations(field, generation)
		}
		switch observed, _ := status["observedGeneration"].(int64); {
		case observed <= 0:
		case observed == generation:
			status["observedGeneration"] = int64(1)
		default:
			status["observedGeneration"] = int64(0)
		}
	}
}

// createWithStatus creates a custom resource through the temporary version.
func (s *session) createWithStatus(ctx context.Context, step *Step, o *unstructured.Unstructured) error {
	// A webhook or a policy may match the real version alone.
	if err := s.api.Write(ctx, http.MethodPost, step.in.With("dryRun=All"), o, nil); err != nil {
		return err
	}
	version := schema.GroupVersion{Group: step.version.Group, Version: temporaryVersion}
	o.SetAPIVersion(version.String())
	create := func() error { return s.api.Create(ctx, resourceOf(step.old.Key, version), o, nil) }
	unserved := func(err error) bool { return apiclient.Is(err, http.StatusNotFound) }
	return steps.Wait{Every: askEvery, Patience: serveWithin, Passing: unserved}.Retry(ctx, func(ctx context.Context) error {
		if err := create(); !unserved(err) {
			return err
		}
		if err := s.addVersion(ctx, step); err != nil {
			return fmt.Errorf("add a version to its definition, which --without-status avoids: %w", err)
		}
		return create()
	})
}

// addVersion gives the definition of a step's resource the temporary version, unless it has it.
func (s *session) addVersion(ctx context.Context, step *Step) error {
	key, _ := step.old.Definition()
	in := s.steps[key].in
	live, err := s.get(ctx, in, key.Name)
	switch {
	case live == nil || versionNamed(live, temporaryVersion) != nil:
		return err
	case convertsByWebhook(live):
		return errChanged
	}
	metadata := map[string]any{"resourceVersion": live.GetResourceVersion()}
	if live.GetAnnotations()[formerManagers] == "" {
		managers, _ := json.Marshal(managersOf(live)) // they have come as JSON
		metadata["annotations"] = map[string]any{formerManagers: string(managers)}
	}
	versions := append(stored.Items(live.Object, "spec", "versions"),
		map[string]any{"name": temporaryVersion, "served": true, "storage": false, "schema": versionNamed(live, step.version.Version)["schema"]})
	return s.api.Patch(ctx, in, key.Name, map[string]any{"metadata": metadata, "spec": map[string]any{"versions": versions}})
}

// removeVersion makes a step's definition what it was before addVersion.
func (s *session) removeVersion(ctx context.Context, step *Step) error {
	live, err := s.get(ctx, step.in, step.old.Name)
	if live == nil || live.GetAnnotations()[formerManagers] == "" {
		return err
	}
	versions := slices.DeleteFunc(stored.Items(live.Object, "spec", "versions"), func(v map[string]any) bool { return v["name"] == temporaryVersion })
	err = s.api.Patch(ctx, step.in, step.old.Name, map[string]any{
		"metadata": map[string]any{"resourceVersion": live.GetResourceVersion()}, "spec": map[string]any{"versions": versions},
	})
	if err != nil {
		return err
	}
	// A request that changes the versions would take them from these managers again.
	managers := json.RawMessage(live.GetAnnotations()[formerManagers])
	return s.api.Patch(ctx, step.in, step.old.Name, map[string]any{
		"metadata": map[string]any{"managedFields": managers, "annotations": map[string]any{formerManagers: nil}},
	})
}

// managersOf returns o's managedFields for a patch, in which one empty entry means none.
func managersOf(o *unstructured.Unstructured) any {
	if managers := o.GetManagedFields(); len(managers) > 0 {
		return managers
	}
	return []struct{}{{}}
}
