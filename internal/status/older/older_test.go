package older

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// All texts here are those of 0.5.0, and must not follow later changes.

func TestWatchdog(t *testing.T) {
	var w status.Watchdog
	must.Do(t, json.Unmarshal([]byte(`{"targets": [
		{"held": true, "reason": "hold (budget spent, 5 restarts within 10m0s)"},
		{"held": true, "reason": "hold (not permitted, m2 restarts (etcd), so wait)"},
		{"held": true, "reason": "hold (paused)"},
		{"reason": "hold (backing off, 10s after the last restart)"},
		{"held": true, "reason": "any wording", "cause": "paused"}
	], "notices": [
		{"code": "disk-low", "text": "812 MiB of 40960 are free at /d, less than 5 %"},
		{"code": "disk-low", "text": "/d: input/output error"},
		{"code": "pod-access", "text": "w1, w2"},
		{"code": "apiservice-down", "text": "v1.metrics (FailedDiscoveryCheck), v1.other (MissingEndpoints)"},
		{"code": "services-unreachable", "text": "a/b (dial tcp 10.96.0.9:443: connect: connection refused), c/d (i/o timeout)"},
		{"code": "services-unreachable", "text": "a/b (i/o timeout), c/d (connection refused)"},
		{"code": "services-unreachable", "text": "a/b (dial unix /run/egress.sock: connect: connection refused)"},
		{"code": "pod-access", "text": "any wording", "object": "w3"}
	]}`), &w))
	CompleteWatchdog(&w)
	for i, want := range []string{"budget spent|5 restarts within 10m0s", "not permitted|m2 restarts (etcd), so wait", "paused|", "|", "paused|"} {
		if x := w.Targets[i]; string(x.Cause)+"|"+x.Detail != want {
			t.Errorf("%+v, want %s", x, want)
		}
	}
	for i, want := range []status.NoticeFacts{
		{FreeMiB: 812, SizeMiB: 40960}, {}, {Object: "w1"}, {Object: "v1.metrics"},
		{Object: "a/b", Refused: true}, {Object: "a/b"}, {Object: "a/b"}, {Object: "w3"},
	} {
		if w.Notices[i].NoticeFacts != want {
			t.Errorf("%+v, want %+v", w.Notices[i], want)
		}
	}

	r := &status.Report{Masters: []status.Master{{Name: "m1", Agent: status.Agent{Reachable: true}, Watchdog: &w}}}
	status.Judge(r)
	var said string
	for _, x := range r.Reasons {
		said += x.Text + "; " + x.Hint + "\n"
	}
	must.Contain(t, said, "tries again later (5 restarts within 10m0s);", "may not (not permitted, m2 restarts (etcd), so wait);", "may not (paused);",
		"on w1: systemctl status hactl-pods", "kubectl describe apiservice v1.metrics\n", "kubectl -n a describe pods")
}

func TestKindOf(t *testing.T) {
	const unanswered = "the API does not answer through this machine's balancer: "
	for r, want := range map[status.Reason]string{
		{Code: "front-door", Text: unanswered + "context deadline exceeded"}:                      status.KindTimeout,
		{Code: "front-door", Text: unanswered + "connection refused"}:                             "",
		{Code: "process-not-active", Text: "kubelet.service: context deadline exceeded"}:          "",
		{Code: "node-not-ready", Text: "this machine has no certificate as a node: no such file"}: status.KindNoCertificate,
		{Code: "front-door", Text: "any wording", Kind: status.KindTimeout}:                       status.KindTimeout,
	} {
		if got := KindOf(r); got != want {
			t.Errorf("%+v: %q, want %q", r, got, want)
		}
	}
}

func TestErrors(t *testing.T) {
	for text, want := range map[string]exitcode.Reason{
		"the cluster has a node w1, which is ready: another machine":     exitcode.NameInUse,
		"the cluster does not take the token: it expired or was revoked": exitcode.TokenRefused,
		"this machine is a master":                                       "",
	} {
		if got := CompleteError(exitcode.Parse(exitcode.Refused, []byte("hactl: "+text))).Reason; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
	unknown := errors.New(`no command "sync" in "hactl addon"`)
	if !LacksCommand(unknown, "sync") || LacksCommand(unknown, "addon") || LacksCommand(nil, "sync") {
		t.Error("LacksCommand does not tell which command is missing")
	}
	if !IsOtherMember(`the etcd data belongs to another member: the order is for "a", this is b`) || IsOtherMember("m2 has reserved it") {
		t.Error("IsOtherMember does not tell the refusals apart")
	}
}
