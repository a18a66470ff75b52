package status

import (
	"slices"
	"strings"
)

// TaskStart is the name of the notice that a webhook keeps an API server from becoming ready.
const TaskStart = "kube-apiserver"

// task reports that an agent cannot do one of its tasks in Kubernetes. All agents have the same
// tasks, so the first one speaks for the others.
func (j *judge) task(master string, n WatchNotice) {
	if slices.ContainsFunc(j.reasons, func(r Reason) bool { return r.Code == n.Code && r.Object == n.Name }) {
		return
	}
	switch {
	case n.Code == CodeServingCertificates:
		j.add(LevelDegraded, n.Code, n.Name, "kubectl get csr",
			"%s cannot approve kubelets' serving certificates, which kubectl logs and exec need: %s", master, n.Text)
	case n.Code == CodePodsHeld:
		j.add(Warning, n.Code, n.Name, "kubectl get nodes; bring back the node that they wait for, or if it is off for good: kubectl delete node NODE",
			"since a restore or a recovery, pods cannot start, so that none runs twice: %s", n.Text)
	case n.Name == TaskStart:
		j.add(Warning, n.Code, n.Name, "", "the API server of %s does not finish its start: %s; if no API server stays up for that, first set "+
			"apiServer.extraArgs.disable-admission-plugins to MutatingAdmissionWebhook,ValidatingAdmissionWebhook", master, n.Text)
	default:
		j.add(Warning, n.Code, n.Name, "", "%s cannot maintain the cluster's %s: %s", master, strings.ReplaceAll(n.Name, "-", " "), n.Text)
	}
}

// Started reports whether the cluster is healthy except for what its own contents can cause. A start
// must not wait for that, because it can only be repaired while the cluster runs.
func (r *Report) Started() bool {
	blocksStart := func(x Reason) bool {
		return x.Blocks() && x.Code != CodeServingCertificates && x.Code != CodeEtcdRewound
	}
	goodEnough := r.Verdict == Degraded && len(r.Unknown) == 0 && !slices.ContainsFunc(r.Reasons, blocksStart)
	return r.Verdict == Healthy || goodEnough
}
