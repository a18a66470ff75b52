package helm

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// takeOver returns those of the wanted objects that exist, and adds what they would lose to the plan.
func (c Client) takeOver(ctx context.Context, p *Plan, next revision) (objects, error) {
	if err := c.checkHookSecrets(ctx, p, next); err != nil {
		return nil, err
	}
	wanted := next.objects
	live, err := c.live(ctx, p.id, wanted)
	for _, ref := range live.refs() {
		if owner := otherOwner(live[ref], p.id); owner != "" && owner != "add-on "+p.Name {
			p.risk("%s belongs to %s, which may change or delete it", ref, owner)
		}
		for _, key := range changedKeys(live[ref], wanted[ref]) {
			p.risk("%s gets another %s; to keep the one in use, set it in the values", ref, key)
		}
		live[ref].Object, _ = within(live[ref].Object, wanted[ref].Object).(map[string]any)
	}
	return live, err
}

// checkHookSecrets names the passwords in use that an upgrade's hooks would replace.
func (c Client) checkHookSecrets(ctx context.Context, p *Plan, next revision) error {
	var text []byte
	for _, h := range next.Hooks {
		if h.Kind == "Secret" && slices.Contains(next.hooks(Upgrade), "Secret "+h.Name) {
			text = fmt.Appendf(text, "---\n%s\n", h.Manifest)
		}
	}
	hooks, err := parse(text, p.id.Namespace)
	if err != nil {
		return err
	}
	live, err := c.live(ctx, p.id, hooks)
	for _, ref := range live.refs() {
		for _, key := range changedKeys(live[ref], hooks[ref]) {
			p.risk("%s gets another %s at each upgrade; to keep the one in use, set it in the values", ref, key)
		}
	}
	return err
}

// refuseOthersObjects returns an error if the plan deletes what has a new owner. Helm 3 does not check that.
func (c Client) refuseOthersObjects(ctx context.Context, p *Plan, current objects) error {
	deleted := objects{}
	for _, change := range p.Changes {
		if change.Action == applier.Delete {
			deleted[change.Ref] = current[change.Ref]
		}
	}
	live, err := c.live(ctx, p.id, deleted)
	for _, ref := range live.refs() {
		owner, kept := otherOwner(live[ref], p.id), live[ref].GetAnnotations()["helm.sh/resource-policy"] == "keep"
		if owner == "" || kept && p.Release.Action == Upgrade { // only an upgrade heeds the live object's annotation
			continue
		}
		refusal := exitcode.Errorf(exitcode.Refused, "the %s of release %s would delete %s, which now belongs to %s", p.Release.Action, p.id, ref, owner)
		if p.Release.Action == Upgrade {
			where := ID{Namespace: cmp.Or(ref.Namespace, p.id.Namespace)}
			return refusal.WithHint("%s; then apply again", c.command(fmt.Sprintf("kubectl annotate %s %s helm.sh/resource-policy=keep", ref.Kind, ref.Name), where))
		}
		return refusal.WithHint("%s; that forgets the release, and keeps its objects", c.command("kubectl delete secret -l owner=helm,name="+p.Name, p.id))
	}
	return err
}

// live returns the cluster's versions of the objects, as far as it has them.
func (c Client) live(ctx context.Context, id ID, all objects) (objects, error) {
	if len(all) == 0 {
		return nil, nil
	}
	var names []byte
	for ref, o := range all {
		names = fmt.Appendf(names, `{"apiVersion": %q, "kind": %q, "metadata": {"namespace": %q, "name": %q}}`, o.GetAPIVersion(), ref.Kind, cmp.Or(ref.Namespace, id.Namespace), ref.Name)
	}
	out, err := c.Kubectl(ctx, names, "get", "--filename=-", "--ignore-not-found", "--output=yaml")
	if err != nil {
		return nil, err
	}
	live, err := parse(out, id.Namespace)
	found := objects{}
	for ref := range all {
		o := live[ref]
		if global := live[addons.Ref{Group: ref.Group, Kind: ref.Kind, Name: ref.Name}]; global != nil && global.GetNamespace() == "" {
			o = global // a chart may give it a namespace all the same
		}
		if o != nil {
			found[ref] = o
		}
	}
	return found, err
}
