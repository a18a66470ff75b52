package status

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons"
)

func TestEssentialAddonsDegradeButBlockNothing(t *testing.T) {
	long := now.Add(-time.Hour)
	for name, c := range map[string]struct {
		Addon
		want Verdict
	}{
		"it cannot be applied":   {Addon{Name: "network", BuiltIn: true, State: addons.Failed, Since: long}, Degraded},
		"no pod serves":          {Addon{Name: "dns", BuiltIn: true, State: addons.Degraded, Since: now, Outage: true}, Degraded},
		"one request failed":     {Addon{Name: "kube-proxy", BuiltIn: true, State: addons.Failed, Since: now.Add(-addonGrace)}, Healthy},
		"a node is down":         {Addon{Name: "kube-proxy", BuiltIn: true, State: addons.Degraded, Since: long}, Healthy},
		"its only pod restarts":  {Addon{Name: "network", BuiltIn: true, State: addons.Progressing, Since: now, Outage: true}, Healthy},
		"there are no nodes":     {Addon{Name: "dns", BuiltIn: true, State: addons.Waiting, Since: long, Outage: true}, Healthy},
		"a newer hactl wrote it": {Addon{Name: "dns", BuiltIn: true, State: addons.Failed}, Healthy},
		"pods do without it":     {Addon{Name: "metrics", BuiltIn: true, State: addons.Failed, Since: long}, Healthy},
		"it is a user's":         {Addon{Name: "dns", State: addons.Failed, Since: long}, Healthy},
	} {
		r := healthy(3)
		r.Addons = []Addon{c.Addon}
		if Judge(r); r.Verdict != c.want || !r.ControlPlaneHealthy() || !r.Started() {
			t.Errorf("%s: %s, %+v", name, r.Verdict, r.Reasons)
		}
		r.Unknown = []Unknown{{"m1", "certificates", "permission denied"}}
		if Judge(r); r.ControlPlaneHealthy() || !r.Reasons[0].Blocks() {
			t.Errorf("%s: it hides what is unknown: %+v", name, r.Reasons)
		}
		r.Unknown = nil
		loseMaster(r, 2)
		if Judge(r); r.ControlPlaneHealthy() || !r.Reasons[0].Blocks() {
			t.Errorf("%s: it hides a lost master: %+v", name, r.Reasons)
		}
	}
}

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
