package preflight

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestWorkerChecks(t *testing.T) {
	kubelet := Program{Path: "/usr/bin/kubelet", Version: "v1.36.3"}
	good := worker{cfg: WorkerConfig{Kubelet: kubelet.Path}, kubelet: kubelet, forwards: true}
	held := []PortUse{{Net: "tcp", Taken: true, Holder: Process{7, "kubelet", "kubelet.service"}}}
	for name, c := range map[string]struct {
		change func(*worker, *Facts)
		found  string // level and check; "": nothing
	}{
		"a good machine":               {func(*worker, *Facts) {}, ""},
		"no kubelet":                   {func(w *worker, _ *Facts) { w.cfg.Kubelet, w.kubelet = "", Program{} }, "error Kubelet"},
		"one that does not run":        {func(w *worker, _ *Facts) { w.kubelet.Err = errors.New("exec format error") }, "error Kubelet"},
		"old control groups":           {func(_ *worker, f *Facts) { f.Kernel.CgroupV1 = true }, "error Cgroups"},
		"and the kubelet may":          {func(w *worker, f *Facts) { f.Kernel.CgroupV1, w.cfg.Cgroup1 = true, true }, ""},
		"and an older kubelet":         {func(w *worker, f *Facts) { f.Kernel.CgroupV1, w.kubelet.Version = true, "v1.34.4" }, ""},
		"nothing is forwarded":         {func(w *worker, _ *Facts) { w.forwards = false }, "warning Forwarding"},
		"swap":                         {func(_ *worker, f *Facts) { f.Swap = 1 << 30 }, "error Swap"},
		"swap that the kubelet may do": {func(w *worker, f *Facts) { f.Swap, w.cfg.Swap = 1<<30, true }, ""},
		"the kubelet's own port":       {func(_ *worker, f *Facts) { f.Ports = held }, ""},
		"somebody else on it": {func(_ *worker, f *Facts) {
			f.Ports = slices.Clone(held)
			f.Ports[0].Port.Port, f.Ports[0].Holder.Unit = 10250, "other.service"
		}, "error Port-10250"},
	} {
		t.Run(name, func(t *testing.T) {
			w, f := good, Facts{Systemd: Systemd{Booted: true, Version: 252}}
			c.change(&w, &f)
			r := &Report{}
			r.judge(&f, w.checks(), nil)
			var found []string
			for _, x := range r.Findings {
				found = append(found, x.Level+" "+x.Check)
			}
			if got := strings.Join(found, ", "); got != c.found || r.Ready == strings.HasPrefix(c.found, Error) {
				t.Errorf("found %q, ready %v, want %q", got, r.Ready, c.found)
			}
			// All of its errors can be ignored.
			r = &Report{}
			r.judge(&f, w.checks(), []string{All})
			if !r.Ready {
				t.Errorf("ignored, it is still not ready: %+v", r.Findings)
			}
		})
	}
	for _, name := range []string{"kubelet", CheckCgroups, CheckForwarding} {
		if err := CheckIgnore([]string{name}); err != nil {
			t.Error(err)
		}
	}
}
