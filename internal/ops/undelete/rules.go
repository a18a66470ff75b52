package undelete

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
)

const (
	definitions = "customresourcedefinitions.apiextensions.k8s.io"
	volumes     = "persistentvolumes"
	claims      = "persistentvolumeclaims"
)

// order is the order in which resources are created: what an object needs comes before it. A quota may be below
// the usage, so it only precedes the workloads.
var order = []string{
	"namespaces", definitions, "limitranges", "serviceaccounts", "clusterroles", "roles", "clusterrolebindings", "rolebindings",
	"secrets", "configmaps", volumes, claims, "services", otherBuiltIn, "resourcequotas",
	"deployments", "statefulsets", "daemonsets", "replicasets", "replicationcontrollers", "cronjobs", "jobs", "pods", otherCustom,
	"apiservices.apiregistration.k8s.io", "mutatingwebhookconfigurations", "validatingwebhookconfigurations",
}

const otherBuiltIn, otherCustom = "built-in", "custom"

func rank(k stored.Key) int {
	if i := slices.Index(order, k.Type()); i >= 0 {
		return i
	}
	if k.Group == "" {
		return slices.Index(order, otherBuiltIn)
	}
	return slices.Index(order, otherCustom)
}

func text(o *unstructured.Unstructured, path ...string) string {
	s, _, _ := unstructured.NestedString(o.Object, path...)
	return s
}

// custom reports whether k is that of a custom resource.
func custom(k stored.Key) bool {
	_, is := k.Definition()
	return is
}

// remade reports whether a controller makes an equal object again.
func remade(k stored.Key, o *unstructured.Unstructured) bool {
	controller := metav1.GetControllerOfNoCopy(o)
	switch k.Type() {
	case "pods", "controllerrevisions", "endpointslices":
		return controller != nil
	case "replicasets":
		return controller != nil && controller.Kind == "Deployment"
	case "jobs":
		return controller != nil && controller.Kind == "CronJob"
	case "endpoints":
		return o.GetLabels()["endpoints.kubernetes.io/managed-by"] != ""
	case "configmaps":
		return k.Name == "kube-root-ca.crt"
	case "ipaddresses":
		return o.GetLabels()["ipaddress.kubernetes.io/managed-by"] != ""
	}
	return false
}

// runsOnce says why an object must not come back unasked; empty: it may.
func runsOnce(k stored.Key, o *unstructured.Unstructured) string {
	switch k.Type() {
	case "pods":
		if policy := text(o, "spec", "restartPolicy"); policy == "Never" || policy == "OnFailure" {
			return "it would run again"
		}
	case "jobs":
		for _, c := range stored.Items(o.Object, "status", "conditions") {
			if c["status"] == "True" && c["type"] != "Suspended" {
				return "it had finished, and would run again"
			}
		}
	}
	return ""
}

// renew turns a stored object into one that can be created, without its owners. It returns what a user must know
// of the result. named says that the user has asked for this very object.
func renew(k stored.Key, o *unstructured.Unstructured, named bool) (note string) {
	switch k.Type() {
	case "pods":
		chosen := func(e metav1.ManagedFieldsEntry) bool {
			return e.FieldsV1 != nil && bytes.Contains(e.FieldsV1.GetRawBytes(), []byte(`"f:nodeName"`))
		}
		if !slices.ContainsFunc(o.GetManagedFields(), chosen) { // the scheduler has set it
			unstructured.RemoveNestedField(o.Object, "spec", "nodeName")
		}
		unstructured.RemoveNestedField(o.Object, "spec", "ephemeralContainers")
		class := podhold.OwnClass(text(o, "spec", "runtimeClassName")) // the API refuses a held pod's class
		unstructured.RemoveNestedField(o.Object, "spec", "runtimeClassName")
		if class != "" {
			_ = unstructured.SetNestedField(o.Object, class, "spec", "runtimeClassName") // a pod has a spec
		}
	case "jobs":
		note = renewJob(o, named)
	case "deployments":
		if paused, _, _ := unstructured.NestedBool(o.Object, "spec", "paused"); paused {
			note = "it is paused, and gets no pods before kubectl rollout resume"
		}
	case "secrets":
		if text(o, "type") == string(corev1.SecretTypeServiceAccountToken) {
			delete(o.Object, "data")
			dropAnnotations(o, corev1.ServiceAccountUIDKey)
			note = "it gets a new token"
		}
	case "services":
		if text(o, "spec", "type") == string(corev1.ServiceTypeLoadBalancer) {
			note = "its load balancer may give it another address"
		}
	case claims: // with these, Kubernetes takes a claim for bound, and then for lost
		dropAnnotations(o, "pv.kubernetes.io/", "volume.kubernetes.io/selected-node",
			"volume.kubernetes.io/storage-provisioner", "volume.beta.kubernetes.io/storage-provisioner")
	case volumes:
		unstructured.RemoveNestedField(o.Object, "spec", "claimRef", "uid")
		unstructured.RemoveNestedField(o.Object, "spec", "claimRef", "resourceVersion")
		note = "it has its data if nobody has removed the storage itself"
	}
	if !custom(k) {
		delete(o.Object, "status")
	}
	for _, field := range []string{
		"uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
		"selfLink", "managedFields", "ownerReferences",
	} {
		unstructured.RemoveNestedField(o.Object, "metadata", field)
	}
	return note
}

func dropAnnotations(o *unstructured.Unstructured, prefixes ...string) {
	all := o.GetAnnotations()
	maps.DeleteFunc(all, func(name, _ string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
	})
	o.SetAnnotations(all)
}

// renewJob suspends a Job unless it is named: it may have finished since, and it would repeat what it has done.
func renewJob(o *unstructured.Unstructured, named bool) (note string) {
	if manual, _, _ := unstructured.NestedBool(o.Object, "spec", "manualSelector"); !manual {
		unstructured.RemoveNestedField(o.Object, "spec", "selector")
		for _, label := range []string{"controller-uid", "batch.kubernetes.io/controller-uid"} {
			unstructured.RemoveNestedField(o.Object, "metadata", "labels", label)
			unstructured.RemoveNestedField(o.Object, "spec", "template", "metadata", "labels", label)
		}
	}
	if named {
		return "it runs from the beginning"
	}
	_ = unstructured.SetNestedField(o.Object, true, "spec", "suspend") // a Job has a spec
	return "it is suspended, since it would run from the beginning; set spec.suspend to false to start it"
}

// helmWarning says what to do if o is the record of a release that stays uninstalled. That happens after
// --keep-history, or if no source has the version before.
func helmWarning(k stored.Key, o *unstructured.Unstructured) string {
	if !past.Uninstalled(o) {
		return ""
	}
	return fmt.Sprintf("Helm takes the release %s for uninstalled; to change that, run afterwards: helm rollback -n %s %[1]s %[3]s --no-hooks",
		plain.Word(o.GetLabels()["name"]), plain.Word(k.Namespace), plain.Word(o.GetLabels()["version"]))
}

// accountSettings returns what a default ServiceAccount has beyond a new one, as a merge patch.
func accountSettings(o *unstructured.Unstructured) map[string]any {
	patch := map[string]any{}
	for _, path := range [][]string{{"imagePullSecrets"}, {"secrets"}, {"automountServiceAccountToken"}, {"metadata", "labels"}, {"metadata", "annotations"}} {
		if value, has, _ := unstructured.NestedFieldNoCopy(o.Object, path...); has {
			_ = unstructured.SetNestedField(patch, value, path...) // the path is free
		}
	}
	return patch
}

// lacksSettings reports whether live is a default ServiceAccount that Kubernetes has made in place of old, which had more.
func lacksSettings(k stored.Key, old, live *unstructured.Unstructured) bool {
	return k.Type() == "serviceaccounts" && k.Name == "default" && live.GetUID() != old.GetUID() &&
		len(accountSettings(live)) == 0 && len(accountSettings(old)) > 0
}
