package adopt

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/mountstest"
	"github.com/hactl/hactl/test/must"
)

// starter is a machine that only notes which units it is asked to start and to stop.
type starter struct {
	*hosttest.Machine
	started, stopped []string
	fails            int // so many starts fail first
}

func (h *starter) Start(_ context.Context, unit string) error {
	if h.fails--; h.fails >= 0 {
		return errors.New("address already in use")
	}
	h.started = append(h.started, unit)
	return nil
}

func (h *starter) Stop(_ context.Context, unit string) error {
	h.stopped = append(h.stopped, unit)
	return nil
}

func (h *starter) State(context.Context, string) (units.State, error) { return units.State{}, nil }

// inItsTurn returns the session of a lone master whose bridge is ready, and whose kubeadm pods are still there.
func inItsTurn(t *testing.T) (*session, *starter) {
	t.Helper()
	m := hosttest.NewMachines(t, 1)[0]
	h, l, bin := &starter{Machine: m}, m.Layout, m.Cluster.Kubernetes.BinDir
	s := &session{Runner: steps.NewRunner(t.Output(), nil), layout: l, cluster: m.Cluster, self: m.Cluster.Masters[0]}
	s.cfg = converge.Config{Layout: l, Host: h, Hactl: filepath.Join(bin, "hactl"), Podmaster: filepath.Join(bin, "podmaster")}
	s.before = &before{Pods: map[string]staticPod{}}
	for _, name := range []string{plan.APIServer, plan.Etcd} {
		s.before.Pods[name] = staticPod{File: filepath.Join(t.TempDir(), "pod.yaml"), Argv: []string{"kubeadm's " + name}, Data: "/var/lib/etcd"}
		must.WriteFile(t, s.before.Pods[name].File, "a manifest")
	}
	must.WriteFile(t, l.Under("/var/lib/etcd/member/wal/0"), "log")
	must.Get(master.EnsureSecrets(l, m.Cluster))(t)
	must.Do(t, s.converge(t.Context(), converge.Written))
	must.Do(t, h.Install(t.Context(), map[string][]byte{systemd.FileName(bridgeUnit): nil}))
	serveAPI(t, s, m.Cluster.APIServerAddress(s.self), func(http.ResponseWriter, *http.Request) {}) // the bridge
	return s, h
}

// handOvers are the steps during which a master lacks a program.
var handOvers = map[string]func(*session, context.Context) (string, error){
	"port":  (*session).takePort,
	"etcd":  (*session).takeEtcd,
	"start": (*session).start,
}

// untouchedBy fails the test if the step has stopped or started anything.
func untouchedBy(t *testing.T, step string, s *session, h *starter) {
	t.Helper()
	for name, pod := range s.before.Pods {
		if !exists(pod.File) {
			t.Errorf("%s has stopped kubeadm's %s", step, name)
		}
	}
	if len(h.stopped)+len(h.started) > 0 {
		t.Errorf("%s has stopped %v, and started %v", step, h.stopped, h.started)
	}
}

// fill puts a disk without room at dir.
func fill(t *testing.T, dir string) {
	t.Helper()
	must.Do(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=4k,mode=0700"))
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	must.WriteFile(t, filepath.Join(dir, "filler"), "takes the only page")
}

func TestNothingStopsOnAFullDisk(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	for name, take := range handOvers {
		s, h := inItsTurn(t)
		fill(t, s.layout.State())
		if _, err := take(s, t.Context()); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: got %v, want a full disk", name, err)
		}
		untouchedBy(t, name, s, h)
	}
}

func TestUndoStopsNothingUntilTheManifestsHaveRoom(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	s, h := inItsTurn(t)
	manifest := s.before.Pods[plan.Etcd].File
	s.before.Files = map[string]file{manifest: {Data: []byte("a manifest")}}
	dir := filepath.Dir(manifest)
	fill(t, dir)
	_, err := s.stop(t.Context())
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(exitcode.HintOf(err), "df -h "+dir) || len(h.stopped) > 0 {
		t.Errorf("it has stopped %v: %v (%s)", h.stopped, err, exitcode.HintOf(err))
	}

	must.Do(t, unix.Mount("", dir, "", unix.MS_REMOUNT, "size=1m"))
	if _, err := s.stop(t.Context()); err != nil || len(h.stopped) == 0 {
		t.Errorf("with room, it has stopped %v: %v", h.stopped, err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("the manifests' directory has %v, want only the filler", left)
	}
}

func TestNothingStopsWhileAnotherCommandRuns(t *testing.T) {
	for name, take := range handOvers {
		s, h := inItsTurn(t)
		unlock := must.Get(steps.Lock(s.layout.State()))(t)
		t.Cleanup(unlock)
		ctx, progress := hosttest.CancelAt(t.Context(), "waiting")
		s.cfg.Progress = progress
		if _, err := take(s, ctx); err == nil {
			t.Errorf("%s has succeeded", name)
		}
		untouchedBy(t, name, s, h)
	}
}

func TestThePortIsTakenAfterAStartThatFailed(t *testing.T) {
	s, h := inItsTurn(t)
	h.fails = 1
	must.Get(s.takePort(t.Context()))(t)
	if _, err := os.Stat(s.before.Pods[plan.APIServer].File); err == nil {
		t.Error("kubeadm's API server was not stopped")
	}
	if want := []string{converge.Socket, systemd.FileName(master.Balancer)}; !slices.Equal(h.started, want) {
		t.Errorf("started %v, want %v", h.started, want)
	}
}

func TestTheBridgeReturnsAfterAReboot(t *testing.T) {
	s, h := inItsTurn(t)
	must.Get(s.startBridge(t.Context()))(t)
	if !h.Enabled[systemd.FileName(bridgeUnit)] {
		t.Errorf("only these are enabled: %v", h.Enabled)
	}
}

// unanswering is a host whose units run, although the calls to start them fail. Any other call panics.
type unanswering struct{ units.Host }

func (unanswering) Start(context.Context, string) error { return context.DeadlineExceeded }

func (unanswering) State(context.Context, string) (units.State, error) {
	return units.State{Active: units.Active}, nil
}

// It is not this master's turn yet, so another member may be down.
func TestAServingMemberIsNotStoppedBecauseItsStartFailed(t *testing.T) {
	s := withKeys(t, kubeadms("192.0.2.1"))
	s.cluster.Masters, s.before.Etcd, s.cfg.Host = nil, "3.6", unanswering{} // no member answers
	must.WriteFile(t, filepath.Join(s.layout.EtcdData(), "member/wal/0"), "log")
	if needed, err := s.prepareDowngrade(t.Context()); !needed || err != nil {
		t.Error(needed, err)
	}
}
