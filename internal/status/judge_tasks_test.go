package status

import "testing"

// A start waits for every part of the control plane, but not for what the cluster's contents cause.
func TestStarted(t *testing.T) {
	r := healthy(3)
	r.Masters[0].Watchdog = &Watchdog{Notices: []WatchNotice{{Name: "kubelets", Code: CodeServingCertificates}}}
	if Judge(r); r.Verdict != Degraded || !r.Started() {
		t.Errorf("without approvals: %s, started: %v", r.Verdict, r.Started())
	}
	loseMaster(r, 2)
	if Judge(r); r.Started() {
		t.Error("it has started without a master")
	}
}
