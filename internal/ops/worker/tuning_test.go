package worker

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
)

const kubeletFile, mapCount, inotify = "/var/lib/kubelet/config.yaml", "/proc/sys/vm/max_map_count", "/proc/sys/" + inotifyKey

// kubeletFails reports whether the kubelet has the setting with which it does not run here.
func (w *world) kubeletFails() bool {
	text, _ := os.ReadFile(kubeletConfigFile(w.cfg.Layout))
	return strings.Contains(string(text), "cpuManagerPolicy: static")
}

// tuned returns a node that has joined with some settings for all nodes, and some for itself.
func tuned(t *testing.T) *whole {
	w := newWhole(t)
	w.write(mapCount, "65530\n")
	w.write(inotify, "128\n")
	w.settings.Tuning = config.Tuning{
		Kubelet: object{"maxPods": 200.0, "podPidsLimit": 9.0, "staticPodPath": "/all", "evictionHard": object{"nodefs.available": "30%"}},
		Sysctls: map[string]string{"vm.max_map_count": "1"},
	}
	w.settings.Machines[0].Tuning = config.Tuning{Kubelet: object{"maxPods": 50.0}, Sysctls: map[string]string{"vm.max_map_count": "262144"}}
	w.publish()
	must.Do(t, w.join())
	w.cfg.Ticket = nil
	return w
}

func TestANodeGetsItsSettings(t *testing.T) {
	w := tuned(t)
	w.has(kubeletFile, "maxPods: 50", "podPidsLimit: 9", "staticPodPath: /pods") // the machine's own file has the last
	w.has(eviction.ClusterFile, "30%")
	w.has(mapCount, "262144")
	w.has(tunedFile, "vm/max_map_count = 262144")
	w.has(inotify, "8192")

	w.settings.Tuning, w.settings.Machines[0].Tuning = config.Tuning{}, config.Tuning{}
	if w.publish(); w.rejoins() {
		t.Error("all nodes would restart their kubelets at once")
	}
	w.cfg.NoWait = true // as when it follows another setting
	must.Do(t, w.join())
	w.has(kubeletFile, "maxPods: 50")
	w.cfg.NoWait = false
	must.Do(t, w.join())
	w.has(kubeletFile, "maxPods: 110")
	w.has(mapCount, "65530")
	if ondisk.Exists(w.cfg.Layout.Under(tunedFile)) || must.Get(Read(w.cfg.Layout))(t).Tuning.Digest() != "" {
		t.Error("the former settings stay")
	}
}

// The join ends while it waits for the kubelet.
func TestAKubeletThatDoesNotComeBackGetsItsFormerSettings(t *testing.T) {
	w := tuned(t)
	before := must.Get(Read(w.cfg.Layout))(t).Tuning.Digest()
	w.settings.Machines[0].Tuning = config.Tuning{Kubelet: object{"cpuManagerPolicy": "static"}}
	w.publish()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.cfg.Progress = onText{"has not reported with its new settings", cancel}
	if _, err := Join(ctx, w.cfg); err == nil || !strings.Contains(err.Error(), "its former settings again") {
		t.Fatal(err)
	}
	w.has(mapCount, "262144")
	if w.kubeletFails() || w.calls[len(w.calls)-1] != "start "+kubeletUnit || must.Get(Read(w.cfg.Layout))(t).Tuning.Digest() != before {
		t.Errorf("it has kept the new settings: %v", w.calls)
	}
}

// onText calls a function when a text is written to it.
type onText struct {
	text string
	call func()
}

func (o onText) Write(p []byte) (int, error) {
	if strings.Contains(string(p), o.text) {
		o.call()
	}
	return len(p), nil
}

func TestTheAdministratorsSysctlsStay(t *testing.T) {
	w := newWhole(t)
	w.write(mapCount, "7\n")
	w.write(inotify, "99999\n")
	w.write("/etc/sysctl.d/99-mine.conf", "# mine\n -vm.max_map_count=7\n")
	w.settings.Sysctls = map[string]string{"vm.max_map_count": "262144"}
	w.publish()
	must.Do(t, w.join())
	w.has(mapCount, "7")
	w.has(inotify, "99999")
	if !strings.Contains(w.talk.String(), "99-mine.conf also sets vm.max_map_count") || ondisk.Exists(w.cfg.Layout.Under(limitsFile)) {
		t.Error(w.talk.String())
	}
}

func TestLeaveTakesTheSysctlsBack(t *testing.T) {
	w := tuned(t)
	w.interrupt(Leave, hosttest.Entries(StepStop, StepRemove, StepMachine, StepBalancer)...)
	w.has(mapCount, "65530")
	if slices.ContainsFunc([]string{tunedFile, limitsFile, eviction.ClusterFile}, func(f string) bool { return ondisk.Exists(w.cfg.Layout.Under(f)) }) {
		t.Error("a file stays")
	}
}
