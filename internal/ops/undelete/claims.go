package undelete

import (
	"context"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
)

func claimKey(namespace, name string) stored.Key {
	return stored.Key{Resource: claims, Namespace: namespace, Name: name}
}

// stem returns the key of a claim without the ordinal that a StatefulSet appends. A name that ends in a hyphen is no claim's own.
func stem(claim stored.Key) stored.Key {
	if name := strings.TrimRight(claim.Name, "0123456789"); strings.HasSuffix(name, "-") {
		claim.Name = name
	}
	return claim
}

// podVolumes returns the volumes of a workload's pods.
func podVolumes(o *past.Object) []map[string]any {
	var path string
	switch o.Type() {
	case "pods":
		path = "spec.volumes"
	case "deployments", "statefulsets", "daemonsets", "replicasets", "replicationcontrollers", "jobs":
		path = "spec.template.spec.volumes"
	case "cronjobs":
		path = "spec.jobTemplate.spec.template.spec.volumes"
	default:
		return nil
	}
	return itemsOf(o, path)
}

// itemsOf returns the list at a path with dots. If o cannot be read, its own step says so.
func itemsOf(o *past.Object, path string) []map[string]any {
	content, _, err := o.Content()
	if err != nil {
		return nil
	}
	return stored.Items(content.Object, strings.Split(path, ".")...)
}

// templateStems returns the stems of the claims that o makes, if it is a StatefulSet.
func templateStems(o *past.Object) (stems []stored.Key) {
	if o.Type() != "statefulsets" {
		return nil
	}
	for _, template := range itemsOf(o, "spec.volumeClaimTemplates") {
		name, _, _ := unstructured.NestedString(template, "metadata", "name")
		stems = append(stems, claimKey(o.Namespace, name+"-"+o.Name+"-"))
	}
	return stems
}

// claimsOf returns the claims that a workload names, or that its templates have produced.
func (s *session) claimsOf(o *past.Object, byStem map[stored.Key][]*past.Object) (all []*past.Object) {
	if o.Type() == "replicasets" && len(o.Owners) > 0 { // it may be an old revision of its Deployment
		return nil
	}
	for _, v := range podVolumes(o) {
		name, _, _ := unstructured.NestedString(v, "persistentVolumeClaim", "claimName")
		if claim := s.found.State[claimKey(o.Namespace, name)]; claim != nil {
			all = append(all, claim)
		}
	}
	for _, k := range templateStems(o) {
		all = append(all, byStem[k]...)
	}
	return all
}

// ephemeral reports whether a claim is an ephemeral volume of its owner.
func ephemeral(claim, owner *past.Object) bool {
	return slices.ContainsFunc(podVolumes(owner), func(v map[string]any) bool {
		name, _ := v["name"].(string)
		return v["ephemeral"] != nil && claim.Name == owner.Name+"-"+name
	})
}

// condemned reports whether o is a claim that a StatefulSet has given this owner, a pod, to delete it in a scale-down.
func condemned(o, owner *past.Object) bool {
	return o.Type() == claims && owner.Type() == "pods" && !ephemeral(o, owner) &&
		slices.ContainsFunc(owner.Owners, func(ref metav1.OwnerReference) bool { return ref.Kind == "StatefulSet" })
}

// checkClaims refuses to create a StatefulSet that would make an empty claim while the volume of the old one is
// retained. The plan lacks such a claim if it was deleted before the StatefulSet.
func (s *session) checkClaims(ctx context.Context, step *Step) error {
	stems := templateStems(step.old)
	if step.Action != Create || stems == nil {
		return nil
	}
	set, _, err := step.old.Content()
	if err == nil {
		err = s.listVolumes(ctx)
	}
	if err != nil {
		return err
	}
	first, _, _ := unstructured.NestedInt64(set.Object, "spec", "ordinals", "start")
	replicas, _, _ := unstructured.NestedInt64(set.Object, "spec", "replicas")
	for _, v := range s.volumes {
		ref := v.Spec.ClaimRef
		if ref == nil || ref.UID == "" || !outlasts(&v) {
			continue
		}
		k := claimKey(ref.Namespace, ref.Name)
		ordinal, _ := strconv.ParseInt(k.Name[len(stem(k).Name):], 10, 64)
		if !slices.Contains(stems, stem(k)) || ordinal < first || ordinal >= first+replicas || s.steps[k].exists() || s.unwanted(k) {
			continue
		}
		live, err := s.get(ctx, apiclient.VolumeClaims.In(k.Namespace), k.Name)
		if err != nil {
			return err
		}
		if live == nil {
			return exitcode.Errorf(exitcode.Refused, "%s would start on an empty claim %s, although volume %s has the data of the old one", step.Object, k.Name, v.Name).
				WithHint("hactl undelete -n %s pvc/%s, then %s; --without pvc/%[2]s accepts an empty claim", plain.Word(k.Namespace), plain.Word(k.Name), s.again())
		}
	}
	return nil
}
