package worker

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	runtime "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/netcheck"
	"github.com/hactl/hactl/internal/ops/worker/containerd"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
)

const (
	forwarding = "/proc/sys/net/ipv4/ip_forward"
	stock      = "version = 2\n" // containerd's configuration
)

// whole is a world whose cluster has settings for its nodes, and whose machine has the package hactl-node.
type whole struct {
	*world
	settings joining.Settings
	proved   int
}

func newWhole(t *testing.T) *whole {
	w := &whole{world: newWorld(t), settings: joining.Settings{
		Ranges: []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}, Domain: "example.test", Pause: "example.com/pause:1", Network: true, Complete: true,
		Machines: []joining.Machine{{Name: "w1", Addresses: "127.0.0.1", Taints: []string{"gpu:NoSchedule"}}},
	}}
	w.publish()
	w.write("/etc/hactl/kubelet.yaml", "serverTLSBootstrap: false\nstaticPodPath: /pods\n")
	w.write(forwarding, "0\n")
	w.write("/proc/sys/net/bridge/bridge-nf-call-iptables", "1\n")
	w.write(containerd.ConfigFile, stock)
	for _, name := range []string{"bridge", "host-local", "loopback", "portmap"} {
		w.write(filepath.Join(layout.PackagedCNIPlugins, name), "ours")
	}
	w.write(layout.CNIPlugins+"/portmap", "theirs")
	// The path of a socket must be short.
	root, err := os.MkdirTemp("", "w")
	must.Do(w.T, errors.Join(err, os.Remove(root), os.Symlink(w.cfg.Layout.Root, root)))
	t.Cleanup(func() { must.Do(w.T, os.Remove(root)) })
	w.cfg.Layout.Root = root
	socket := w.cfg.Layout.Under(cri.Sockets()[0])
	must.Do(w.T, errors.Join(os.MkdirAll(filepath.Dir(socket), 0o755), os.Symlink(w.cfg.Socket, socket)))
	w.cfg.Socket, w.cfg.Name, w.ticket.Prepares = socket, "", true
	w.cfg.Prove = func(context.Context, netcheck.Config) (string, error) { w.proved++; return "", nil }
	return w
}

func (w *whole) publish() {
	text := must.Get(json.Marshal(w.settings))(w.T)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.data[joining.KeySettings] = string(text)
}

func (w *whole) write(path, text string) {
	must.Do(w.T, atomicfile.MkdirWrite(w.cfg.Layout.Under(path), []byte(text), 0o644, 0o755))
}

func (w *whole) has(path string, words ...string) {
	w.Helper()
	text, err := os.ReadFile(w.cfg.Layout.Under(path))
	for _, word := range words {
		if err != nil || !strings.Contains(string(text), word) {
			w.Errorf("%s has no %q: %v\n%s", path, word, err, text)
		}
	}
}

// rejoins reports whether hactl config fetch starts another join.
func (w *whole) rejoins() bool {
	w.Helper()
	w.calls = nil
	must.Get(Fetch(w.Context(), w.cfg.Layout, w, false))(w.T)
	return slices.Contains(w.calls, "start "+rejoiner)
}

func TestAJoinPreparesTheMachineAndLeaveUndoesIt(t *testing.T) {
	w := newWhole(t)
	must.Do(w.T, w.join())
	w.has(forwarding, "1")
	w.has(containerd.ConfigFile, "example.com/pause:1", "/opt/cni/bin", "SystemdCgroup = true")
	w.has(layout.CNIPlugins+"/bridge", "ours")
	w.has("/etc/systemd/system/"+dropIn, "--hostname-override=w1", "--node-ip=127.0.0.1", joining.NewLabel)
	w.has("/var/lib/kubelet/config.yaml", "clusterDomain: example.test", "key: gpu")
	if w.proved != 1 {
		t.Errorf("the network was checked %d times", w.proved)
	}
	w.cfg.Ticket = nil
	if must.Do(w.T, w.join()); slices.ContainsFunc(w.calls, func(c string) bool { return strings.HasPrefix(c, "stop") }) {
		t.Errorf("the second time: %v", w.calls)
	}
	w.write(networkDir+"/10-hactl.conflist", "")
	w.interrupt(Leave, hosttest.Entries(StepStop, StepRemove, StepMachine, StepBalancer)...)
	w.has(forwarding, "0")
	w.has(layout.CNIPlugins+"/portmap", "theirs")
	if text, _ := os.ReadFile(w.cfg.Layout.Under(containerd.ConfigFile)); string(text) != stock {
		t.Errorf("containerd's configuration:\n%s", text)
	}
	for _, path := range []string{layout.CNIPlugins + "/bridge", networkDir + "/10-hactl.conflist", linkFile} {
		if _, err := os.Lstat(w.cfg.Layout.Under(path)); err == nil {
			t.Errorf("%s stays", path)
		}
	}
}

func TestWithoutSettingsNothingIsPrepared(t *testing.T) {
	w := newWhole(t)
	delete(w.data, joining.KeySettings)
	w.cfg.Name, w.ticket.Prepares = "w1", false
	must.Do(w.T, w.join())
	w.has(forwarding, "0")
	service, _ := os.ReadFile(dropInFile(w.cfg.Layout))
	runtime, _ := os.ReadFile(w.cfg.Layout.Under(containerd.ConfigFile))
	if strings.Contains(string(service), "--node-") || string(runtime) != stock || w.units[rejoiner] != nil || w.proved > 0 {
		t.Errorf("%s\n%s", service, runtime)
	}
	// When the cluster gets some, only a command applies them. The running pods keep their cgroup driver.
	w.publish()
	if _, err := Fetch(t.Context(), w.cfg.Layout, w, false); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("fetch: %v", err)
	}
	must.Do(w.T, w.join())
	w.has(forwarding, "1")
	if runtime, _ = os.ReadFile(w.cfg.Layout.Under(containerd.ConfigFile)); strings.Contains(string(runtime), "SystemdCgroup") {
		t.Errorf("%s", runtime)
	}
}

func TestAWorkerFollowsTheSettings(t *testing.T) {
	w := newWhole(t)
	must.Do(w.T, w.join())
	w.settings.Machines = append(w.settings.Machines, joining.Machine{Name: "w2", Addresses: "192.0.2.2"})
	if w.publish(); w.rejoins() {
		t.Error("it joins again because of another worker")
	}
	w.settings.Mirror = "registry.example.com"
	if w.publish(); !w.rejoins() {
		t.Error("it misses the mirror")
	}
	// That join fails half way.
	w.write(containerd.ConfigFile, "version =")
	if err := w.join(); exitcode.Of(err) != exitcode.Refused || !w.rejoins() {
		t.Errorf("it does not try again after %v", err)
	}
	must.Do(w.T, units.StopInstalled(t.Context(), w, kubeletUnit))
	if w.rejoins() {
		t.Error("it would start a kubelet that was stopped")
	}
	w.write(containerd.ConfigFile, stock)
	if must.Do(w.T, w.join()); w.rejoins() {
		t.Error("it joins again without a change")
	}
	w.has("/etc/containerd/certs.d/_default/hosts.toml", "registry.example.com")
}

// failing is a machine on which one unit does not start.
type failing struct {
	*world
	unit string
}

func (h failing) Start(ctx context.Context, name string) error {
	if name == h.unit {
		return errors.New("interrupted")
	}
	return h.world.Start(ctx, name)
}

func (h failing) Restart(ctx context.Context, name string, force bool) error {
	if name == h.unit {
		return errors.New("interrupted")
	}
	return h.world.Restart(ctx, name, force)
}

// The add-ons use the new port at once, also on a worker that joined just before the masters published it.
func TestAWorkerFollowsTheBalancersPort(t *testing.T) {
	w := newWhole(t)
	must.Do(w.T, w.join())
	other := w.publishNewPort()
	if !w.rejoins() {
		t.Error("it keeps the old port")
	}
	if err := w.join(); exitcode.Of(err) != exitcode.Refused || slices.Contains(w.calls, "stop hactl-lb.socket") || !w.rejoins() {
		t.Errorf("while another program has the port: %v, after %q", err, w.calls)
	}
	must.Do(w.T, other.Close())
	for _, unit := range []string{balancerName + ".socket", kubeletUnit} {
		w.cfg.Host = failing{w.world, unit}
		if err := w.join(); err == nil || !w.rejoins() {
			t.Errorf("it does not try again after %s: %v", unit, err)
		}
	}
	w.cfg.Host = w.world
	must.Do(w.T, w.join())
	if !slices.Contains(w.calls, "stop "+kubeletUnit) {
		t.Errorf("the kubelet runs with the old port: %q", w.calls)
	}
	w.has("/etc/kubernetes/kubelet.conf", other.Addr().String())
	if w.rejoins() {
		t.Error("it joins again although it has the new port")
	}
}

func TestAWorkerNeedsTheFilesThatTheSettingsName(t *testing.T) {
	w := newWhole(t)
	w.settings.Proxy.URL, w.settings.Proxy.CredentialsFile, w.settings.CredentialsFile = "http://proxy:3128", "/etc/login", "/etc/auth.json"
	w.publish()
	if err := w.join(); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "/etc/login") || !strings.Contains(err.Error(), "/etc/auth.json") {
		t.Errorf("without them: %v", err)
	}
	w.write("/etc/login", "me:s3cret\r\n")
	w.write("/etc/auth.json", `{"auths": {"a.test": {"username": "me", "password": "s3cret"}}}`)
	if must.Do(w.T, w.join()); w.rejoins() {
		t.Error("it joins again without a change")
	}
	w.has("/etc/containerd/hactl-proxy.env", "HTTPS_PROXY=http://me:s3cret@proxy:3128\n")
	w.has(containerd.ConfigFile, "s3cret")
	if record, err := os.ReadFile(recordFile(w.cfg.Layout)); err != nil || strings.Contains(string(record), "s3cret") {
		t.Errorf("%v: %s", err, record)
	}
}

func TestTheNameOfAnotherMachineIsRefused(t *testing.T) {
	w := newWhole(t)
	w.cfg.Name, w.settings.Machines[0].Addresses = "w1", "192.0.2.1"
	w.publish()
	if err := w.join(); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "192.0.2.1 is not an address of this machine") {
		t.Error(err)
	}
	w.has(forwarding, "0")
}

func TestWhatBootstrapDoesToANode(t *testing.T) {
	none := config.DefaultV1()
	none.MastersAsNodes = config.MastersNone
	for name, c := range map[string]struct {
		cluster *config.Cluster
		record  *Record
		want    change
	}{
		"v1":                            {config.DefaultV1(), nil, joinNode},
		"v1alpha1":                      {config.Default(), nil, leaveAlone},
		"v1alpha1, joined by hand":      {config.Default(), &Record{}, leaveAlone},
		"none":                          {none, nil, leaveAlone},
		"none, joined by hand":          {none, &Record{}, joinNode},
		"none, joined by hand and left": {none, &Record{Left: true}, leaveAlone},
		"none, after tainted":           {none, &Record{Configured: true}, removeNode},
		"the same, interrupted":         {none, &Record{Configured: true, Left: true}, removeNode},
	} {
		if got := changeOf(c.cluster, c.record); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestReservation(t *testing.T) {
	for _, c := range []struct {
		cores       int
		bytes       uint64
		cpu, memory string
	}{{1, 1900 << 20, "500m", "1024Mi"}, {8, 15900 << 20, "2000m", "3968Mi"}, {64, 512 << 30, "4000m", "8192Mi"}} {
		if got := reserve(c.cores, c.bytes); got["cpu"] != c.cpu || got["memory"] != c.memory {
			t.Errorf("%+v: %v", c, got)
		}
	}
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, atomicfile.MkdirWrite(OwnSettings(l), []byte("kubeReserved: {memory: 3Gi}"), 0o644, 0o755))
	for c, want := range map[*config.Cluster]int64{config.DefaultV1(): 3 << 30, config.Default(): 0} {
		if got, err := (OnMaster{Layout: l}).Reserved(c); err != nil || got != want {
			t.Errorf("%s: %d, %v", c.APIVersion, got, err)
		}
	}
}

// startingRuntime answers its first calls as containerd does after a restart.
type startingRuntime struct {
	quietRuntime
	calls atomic.Int32
}

func (s *startingRuntime) Version(ctx context.Context, r *runtime.VersionRequest) (*runtime.VersionResponse, error) {
	if s.calls.Add(1) <= 2 {
		return nil, errors.New("server is not initialized yet")
	}
	return s.quietRuntime.Version(ctx, r)
}

func TestAJoinWaitsForTheRuntime(t *testing.T) {
	w := newWorld(t)
	w.quick()
	w.cfg.Socket = w.runtime(&startingRuntime{})
	if must.Do(w.T, w.join()); !strings.Contains(w.talk.String(), "it is still starting") {
		t.Error(w.talk.String())
	}
}

// A master uses its token a moment after it has created it, possibly at another API server.
func TestAMasterWaitsForItsOwnToken(t *testing.T) {
	w := newWorld(t)
	w.quick()
	w.unseen = 1
	if err := w.join(); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a user's token: %v", err)
	}
	w.unseen, w.cfg.ownToken = 1, "abcdef"
	must.Do(w.T, w.join())
}

func TestCgroupfsOnCgroupV2IsWarnedOf(t *testing.T) {
	w := newWhole(t)
	warns := func(driver string) bool {
		var said strings.Builder
		w.cfg.Progress = &said
		r := must.Get(newRun(w.cfg))(w.T)
		r.driver = driver
		r.warnOfCgroupfs()
		return strings.Contains(said.String(), "SystemdCgroup = false")
	}
	v1 := warns(cri.Cgroupfs)
	w.write("/sys/fs/cgroup/cgroup.controllers", "cpu\n")
	if v2, systemd := warns(cri.Cgroupfs), warns(cri.Systemd); v1 || !v2 || systemd {
		t.Errorf("cgroup v1: %v, v2: %v, with systemd's driver: %v", v1, v2, systemd)
	}
}
