package undelete

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
)

// condition returns a condition that is true; nil: it is not.
func condition(o *unstructured.Unstructured, name string) map[string]any {
	for _, c := range stored.Items(o.Object, "status", "conditions") {
		if c["type"] == name && c["status"] == "True" {
			return c
		}
	}
	return nil
}

// finished reports whether o is a Job or a pod that has done its work, or a Job that has given up.
func finished(k stored.Key, o *unstructured.Unstructured) bool {
	if k.Type() == "jobs" {
		return condition(o, "Complete") != nil || condition(o, "Failed") != nil
	}
	return k.Type() == "pods" && text(o, "status", "phase") == "Succeeded"
}

// operatorsJob reports whether o is the Job of a custom resource, whose operator may run it again if it is missing.
// A resource that starts anew has none.
func (s *session) operatorsJob(o *past.Object) bool {
	keepsStatus := func(owner *past.Object) bool { return custom(owner.Key) && !s.withoutStatus(owner.Key) }
	return o.Type() == "jobs" && o != s.found.Target && slices.ContainsFunc(s.owners(o), keepsStatus)
}

// finalStatus returns the status of a finished Job as an API server accepts it. Before 1.31, Kubernetes wrote no
// interim condition, and did not wait for the pods.
func finalStatus(job *unstructured.Unstructured) map[string]any {
	status, _, _ := unstructured.NestedMap(job.Object, "status")
	for final, interim := range map[string]string{"Complete": "SuccessCriteriaMet", "Failed": "FailureTarget"} {
		if c := maps.Clone(condition(job, final)); c != nil && condition(job, interim) == nil {
			c["type"] = interim
			status["conditions"] = slices.Insert(stored.Items(status, "conditions"), 0, c)
		}
	}
	for _, pods := range []string{"active", "ready", "terminating", "uncountedTerminatedPods"} {
		delete(status, pods)
	}
	return status
}
