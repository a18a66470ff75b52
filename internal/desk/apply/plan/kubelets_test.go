package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/status"
)

// serve makes the masters run a version, and the file name it.
func (w *Input) serve(version string) {
	w.Cluster.Kubernetes.Version = version
	w.change(func(f *Facts) { f.Kubernetes, f.Config = version, w.Cluster }, "m1", "m2", "m3")
}

func TestKubeletsFollowTheMasters(t *testing.T) {
	const download, restart = "download kubelet v1.36.4, ", "restart the kubelet"
	type changes = []func(*Input)
	serve := func(version string) func(*Input) { return func(w *Input) { w.serve(version) } }
	want := func(version string) func(*Input) { return func(w *Input) { w.Cluster.Kubernetes.Version = version } }
	has := func(k Kubelets) func(*Input) {
		return func(w *Input) { w.change(func(f *Facts) { f.Kubelets = k }, "w1") }
	}
	offer := func(name string) func(*Input) { return func(w *Input) { w.offer(name + "_amd64.deb") } }
	patched, downloaded := serve("v1.36.4"), has(Kubelets{Downloaded: "v1.36.4"})
	empty, keep, finalize := func(w *Input) { w.erase("w1") }, func(w *Input) { w.KeepKubelets = true }, func(w *Input) { w.Finalize = true }
	drained := func(w *Input) { w.Status.Maintenance = []status.Maintenance{{Machine: "w1", Reason: Reason}} }
	for name, c := range map[string]struct {
		changes        changes
		about, kubelet string // of w1's first task
		behind         bool   // a note says that it stays older
	}{
		"a patch release":       {changes{want("v1.36.4")}, download + "drain, " + restart, "v1.36.4", false},
		"after the masters":     {changes{patched}, download + "drain, " + restart, "v1.36.4", false},
		"all is done":           {changes{patched, downloaded}, "", "", false},
		"interrupted":           {changes{patched, downloaded, drained}, "drain, " + restart, "v1.36.4", false},
		"a minor release waits": {changes{want("v1.37.3")}, "", "", false},
		"until it is finalized": {changes{want("v1.37.3"), finalize}, "download kubelet v1.37.3, drain, " + restart, "v1.37.3", false},
		"a package has it":      {changes{patched, offer("hactl-node_1.36.4")}, "drain, install hactl-node v1.36.4, " + restart, "", false},
		"the package arrives later": {
			changes{patched, downloaded, offer("hactl-node_1.36.4")}, "drain, install hactl-node v1.36.4, " + restart, "v1.36.4", false,
		},
		"an older package arrives": {
			changes{serve("v1.36.5"), has(Kubelets{Downloaded: "v1.36.5"}), offer("hactl-node_1.36.4")},
			"drain, install hactl-node v1.36.4, " + restart, "v1.36.5", false,
		},
		"a rollback to the package": {changes{downloaded, keep}, "drain, " + restart, "v1.36.3", false},
		"a rollback to a download":  {changes{patched, has(Kubelets{Downloaded: "v1.36.5"})}, download + "drain, " + restart, "v1.36.4", false},
		"a newer package stays":     {changes{serve("v1.36.1")}, "", "", false},
		"no downloads":              {changes{patched, keep}, "", "", true},
		"a kubelet of its own":      {changes{patched, has(Kubelets{Own: "v1.36.3"})}, "", "", true},
		"a hactl that cannot":       {changes{patched, has(Kubelets{OldHactl: true})}, "", "", true},
		"but is upgraded": {
			changes{patched, has(Kubelets{OldHactl: true}), offer("hactl_0.4.0")}, download + "drain, install hactl v0.4.0, " + restart, "v1.36.4", false,
		},
		"a new worker": {changes{patched, empty}, "install hactl v0.3.0, hactl-node v1.36.3; download kubelet v1.36.4", "v1.36.4", false},
		"a new one, of an older API": {
			changes{serve("v1.35.4"), empty}, "install hactl v0.3.0, hactl-node v1.36.3; download kubelet v1.35.4", "v1.35.4", false,
		},
		"a new one, no downloads": {changes{patched, empty, keep}, "install hactl v0.3.0, hactl-node v1.36.3", "", true},
		"one that had left": {
			changes{patched, func(w *Input) { w.change(func(f *Facts) { f.Left = true }, "w1") }}, "download kubelet v1.36.4", "v1.36.4", false,
		},
	} {
		w := running(t)
		for _, change := range c.changes {
			change(w)
		}
		w.Machines["w2"] = Facts{Down: true}
		p, err := Make(*w)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		tasks := append(slices.DeleteFunc(p.Tasks(), func(t Task) bool { return t.Machine != "w1" }), Task{})
		behind := strings.Contains(fmt.Sprint(p.Notes), "the kubelet of w1 stays older")
		if got := tasks[0]; got.About != c.about || got.Kubelet != c.kubelet || behind != c.behind {
			t.Errorf("%s: %q, kubelet %q, notes %q", name, got.About, got.Kubelet, p.Notes)
		}
	}
}

func TestAReleaseThatARuntimeIsTooOldFor(t *testing.T) {
	const refused, untested = "w1: Kubernetes v1.38.0 does not support its container runtime, containerd://1.7.24", "and not with v1.38"
	for name, c := range map[string]struct {
		change func(*Input)
		want   string // in the error, or else in the notes
	}{
		"before the masters go": {func(*Input) {}, refused},
		"or the kubelets":       {func(w *Input) { w.serve("v1.38.0") }, refused},
		"or it joins":           {func(w *Input) { w.serve("v1.38.0"); w.erase("w1") }, refused},
		"the user insists":      {func(w *Input) { w.AnyRuntime = true }, untested},
		"it already runs one": {func(w *Input) {
			w.serve("v1.38.1")
			w.change(func(f *Facts) { f.Kubelets.Downloaded = "v1.38.0" }, "w1")
		}, "[]"},
		"a patch release before": {func(w *Input) { w.Cluster.Kubernetes.Version = "v1.37.4" }, "[]"},
	} {
		w := running(t)
		w.serve("v1.37.3")
		file := *w.Cluster
		file.Kubernetes.Version, w.Cluster = "v1.38.0", &file
		c.change(w)
		w.change(func(f *Facts) { f.Runtime = "containerd://1.7.24" }, "w1", "m1") // which is no node
		w.change(func(f *Facts) { f.Runtime = "containerd://2.1.4" }, "w2")
		p, err := Make(*w)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.Notes)
		}
		if !strings.Contains(got, c.want) || err != nil && got != refused {
			t.Errorf("%s: %s", name, got)
		}
	}
}
