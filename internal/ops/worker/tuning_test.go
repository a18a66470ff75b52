package worker

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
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

// A new field of cluster.yaml that reaches the kubelet gets a row here.
func TestEachSettingReachesTheKubelet(t *testing.T) {
	const file = "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\n"
	for setting, want := range map[string]string{
		"kubelet: {maxPods: 50}":                                              "maxPods: 50",
		"kubernetes: {shutdownGracePeriod: 30s}":                              "shutdownGracePeriod: 30s",
		"kubernetes: {clusterDomain: example.local}\nmastersAsNodes: tainted": "clusterDomain: example.local",
	} {
		published := must.Get(json.Marshal(joining.SettingsOf(must.Get(config.Parse("cluster.yaml", []byte(file+setting)))(t))))(t)
		r := &run{Runner: steps.NewRunner(t.Output(), nil), cfg: Config{Layout: layout.Layout{Root: t.TempDir()}}}
		r.settings = must.Get(joining.ReadSettings(map[string]string{joining.KeySettings: string(published)}))(t)
		if text := must.Get(r.kubeletText())(t); !strings.Contains(string(text), "\n"+want+"\n") {
			t.Errorf("with %s, the kubelet gets\n%s", setting, text)
		}
	}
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

// Somebody who moves a sysctl into cluster.yaml deletes the former file afterwards.
func TestASysctlOutlastsTheFileThatAlsoSetsIt(t *testing.T) {
	w := newWhole(t)
	w.write(mapCount, "262144\n")
	w.write("/etc/sysctl.d/99-mine.conf", "vm.max_map_count = 262144\n")
	w.settings.Sysctls = map[string]string{"vm.max_map_count": "262144"}
	w.publish()
	must.Do(t, w.join())
	w.has(tunedFile, "vm/max_map_count = 262144")
	if strings.Contains(w.talk.String(), "overrides") {
		t.Error(w.talk.String())
	}
}

func TestSysctlsHaveThePrecedenceOfTheBoot(t *testing.T) {
	w := newWhole(t)
	const packaged = "/usr/lib/sysctl.d/99-protect-links.conf"
	w.write(packaged, "fs.protected_fifos = 1\n")
	w.write("/usr/lib/sysctl.d/50-default.conf", "fs.protected_fifos = 0\n")
	if got := overridingFile(w.cfg.Layout, "fs/protected_fifos"); got != w.cfg.Layout.Under(packaged) {
		t.Errorf("a package's later file: %q", got)
	}
	w.write("/etc/sysctl.d/99-protect-links.conf", "")
	if got := overridingFile(w.cfg.Layout, "fs/protected_fifos"); got != "" {
		t.Errorf("a masked file, and an earlier one: %q", got)
	}
}

// The limit stays raised after a leave, or after a join that was killed before it wrote the file.
func TestARaisedLimitOfInotifyOutlastsTheBoot(t *testing.T) {
	w := newWhole(t)
	w.write(inotify, "8192\n")
	must.Do(t, raiseInotify(w.cfg.Layout))
	w.has(limitsFile, "8192")
}

func TestAMastersOwnSettingsCountBeforeItIsANode(t *testing.T) {
	w, c := newWhole(t), config.DefaultV1()
	w.write("/etc/resolv.conf", "nameserver 127.0.0.53\n")
	w.write("/etc/pods.conf", "nameserver 10.0.0.1\n")
	own := config.Tuning{Kubelet: object{"resolvConf": "/etc/pods.conf", "kubeReserved": object{"memory": "3Gi"}}}
	c.Masters = []config.Master{{Name: "m1", Address: "192.0.2.11"}, {Name: "m2", Address: "127.0.0.1", Tuning: own}}
	on := OnMaster{Layout: w.cfg.Layout}
	if got, err := on.Reserved(c); err != nil || got != 3<<30 {
		t.Errorf("reserved: %d, %v", got, err)
	}
	if report := must.Get(on.CheckFiles(c, nil))(t); report.Findings.Has(preflight.CheckResolver) {
		t.Errorf("%+v", report.Findings)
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
