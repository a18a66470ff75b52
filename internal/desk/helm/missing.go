package helm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/annotations"
)

// written returns the objects of the next revision, and of the hooks that run.
func (r *review) written() objects {
	all := objects{}
	for _, h := range r.hooks {
		maps.Copy(all, h.objects)
	}
	maps.Copy(all, r.next.objects)
	return all
}

// missing returns the written objects that the cluster lacks, except for Jobs that expire and hooks that helm cleans up.
func (r *review) missing() objects {
	all := objects{}
	for ref, o := range r.written() {
		_, expires, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "ttlSecondsAfterFinished")
		isCleanedUp := strings.Contains(o.GetAnnotations()["helm.sh/hook-delete-policy"], "hook-succeeded")
		if r.live[ref] == nil && ref.Name != "" && !expires && !isCleanedUp {
			all[ref] = o
		}
	}
	return all
}

// checkRepair names the passwords that the chart generates anew, although the user only wants missing objects back.
func (p *Plan) checkRepair(r *review) {
	for _, ref := range r.next.objects.refs() {
		for _, key := range changedKeys(r.current.objects[ref], r.next.objects[ref]) {
			if live := r.live[ref]; live == nil || hasValue(r.versions(ref), live, key) { // checkOverwrite names the others
				p.risk("%s gets another %s; to keep the one in use, set it in the values", ref, key)
			}
		}
	}
}

// awaitUndelete refuses to create what would start the application anew while its data is kept.
func (c Client) awaitUndelete(ctx context.Context, id ID, r *review) error {
	missing, namespace := r.missing(), r.live[namespaceRef(id)]
	if len(missing) == 0 && namespace != nil {
		return nil
	}
	all, err := c.query(ctx, nil, "persistentvolumes")
	if err != nil {
		return err
	}
	var items []unstructured.Unstructured
	for _, ref := range all.refs() {
		items = append(items, *all[ref])
	}
	held, err := applier.HeldClaims(items)
	if err != nil {
		return err
	}
	var created []addons.Ref
	if namespace == nil {
		created = append(created, namespaceRef(id))
	}
	for _, ref := range missing.refs() {
		o := missing[ref]
		ref.Namespace = cmp.Or(ref.Namespace, id.Namespace)
		created = append(created, ref)
		claims, err := c.claimsToCreate(ctx, ref.Namespace, o, held)
		if err != nil {
			return err
		}
		created = append(created, claims...)
	}
	for _, ref := range created {
		if err := applier.StartsEmpty(ref, held); err != nil {
			return exitcode.Errorf(exitcode.Refused, "release %s needs %s, but %w", id, ref, err)
		}
	}
	hasVolumes := slices.ContainsFunc(held, func(claim *corev1.ObjectReference) bool { return claim.Namespace == id.Namespace })
	if hasVolumes && namespace != nil && namespace.GetAnnotations()[annotations.Undeleting] != "" {
		return exitcode.Errorf(exitcode.Refused, "release %s waits until its namespace is back", id).WithHint("hactl undelete namespace/%s", id.Namespace)
	}
	return nil
}

// claimsToCreate returns those of the held claims that are deleted, and that a new StatefulSet would create again.
func (c Client) claimsToCreate(ctx context.Context, namespace string, o *unstructured.Unstructured, held []*corev1.ObjectReference) ([]addons.Ref, error) {
	claims := objects{}
	templates, _, _ := unstructured.NestedSlice(o.Object, "spec", "volumeClaimTemplates")
	for _, template := range templates {
		prefix := fmt.Sprintf("%v-%s-", leaves(template)[".metadata.name"], o.GetName())
		for _, claim := range held {
			if claim.Namespace == namespace && strings.TrimRight(claim.Name, "0123456789") == prefix {
				claims.add("v1", "PersistentVolumeClaim", namespace, claim.Name)
			}
		}
	}
	live, err := c.live(ctx, ID{Namespace: namespace}, claims)
	return slices.DeleteFunc(claims.refs(), func(ref addons.Ref) bool { return live[ref] != nil }), err
}

func (s *Spec) lacks(missing objects) string {
	return fmt.Sprintf("release %s lacks %s; to create what is missing, apply with --recreate %s", s.ID, some(missing.refs()), s.Entry)
}

// flaws returns how the cluster differs from a release that is up to date, each with the way to repair it.
func (c Client) flaws(ctx context.Context, s *Spec, h history) (flaws []string, err error) {
	r := &review{}
	if r.current, r.others, err = c.revisions(ctx, s.ID, h.last, h.failed); err != nil {
		return nil, err
	}
	r.next = r.current
	if err := c.look(ctx, s.ID, r); err != nil {
		return nil, err
	}
	if missing := r.missing(); len(missing) > 0 {
		flaw := s.lacks(missing)
		if err := c.awaitUndelete(ctx, s.ID, r); err != nil {
			flaw = strings.TrimSuffix(err.Error()+"; "+exitcode.HintOf(err), "; ")
		}
		flaws = append(flaws, flaw)
	}
	for _, ref := range r.leftovers(s.ID).refs() {
		flaws = append(flaws, fmt.Sprintf("a failed revision of release %s has left %s behind; to delete it: %s", s.ID, ref, c.kubectlFor(s.ID, "delete", ref)))
	}
	return flaws, nil
}
