package lb

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

// drainedOnDisk returns the drained backends in the state file; nil if there is none.
func drainedOnDisk(t *testing.T, path string) (names []string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var s struct{ Drained []string }
	must.Do(t, errors.Join(err, json.Unmarshal(data, &s)))
	return s.Drained
}

// A drain by an operator survives a restart, as long as the backend is in the list.
func TestDrainSurvivesARestart(t *testing.T) {
	for _, fixed := range []bool{false, true} {
		ca, s := three(t)
		path := filepath.Join(t.TempDir(), "sub", "kept.json")
		cfg := Config{Source: sourceOf(s[:]...), StateFile: path, SourceName: "s", Fixed: fixed, SlowStart: -1}
		r := newRig(t, ca, cfg)
		if _, err := os.Stat(path); fixed && err == nil {
			t.Error("a file with nothing to keep")
		}
		must.Do(t, errors.Join(r.Drain("a"), r.Drain(s[1].addr)))
		r.stop()
		r = newRig(t, ca, cfg)
		r.untilReady("c")
		if a, b, c := r.backend("a"), r.backend("b"), r.backend("c"); !a.Drained || !b.Drained || c.Drained {
			t.Errorf("fixed=%v: drained after a restart: %v %v %v, want a and b", fixed, a.Drained, b.Drained, c.Drained)
		}
		r.answeredBy("c", 4)
		must.Do(t, r.Undrain("a"))
		r.stop()
		cfg.Source = sourceOf(s[0], s[2]) // b is no longer in the list
		r = newRig(t, ca, cfg)
		if r.backend("a").Drained {
			t.Error("undrain did not last")
		}
		if got := drainedOnDisk(t, path); len(got) != 0 {
			t.Errorf("fixed=%v: kept as drained: %q", fixed, got)
		}
		r.stop()
		cfg.Source = sourceOf(s[:]...)
		if r = newRig(t, ca, cfg); r.backend("b").Drained {
			t.Error("b is drained although it had left the list")
		}
		r.stop()
	}
}

// Draining a host name also drains the addresses that it gets later, even if it has none now.
// Undrain ends that.
func TestDrainOfAnUnresolvedNameSurvives(t *testing.T) {
	ca, a, port := serverWithPort(t)
	dns, resolver := newDNS(t)
	cfg := Config{
		Source: Static([]Backend{{Name: "api", Address: "api.example.test:" + port}, {Name: "api2", Address: a.addr}}), Resolver: resolver,
		ResolveEvery: time.Hour, StateFile: filepath.Join(t.TempDir(), "kept.json"),
	}
	r := newRig(t, ca, cfg)
	must.Do(t, r.Drain("api"))
	r.stop()
	r = newRig(t, ca, cfg)
	dns.says("127.0.0.1", "127.0.0.2")
	r.Reload()
	eventually(t, "both addresses", func() bool { return r.backend("api@127.0.0.2").Name != "missing" })
	if !r.backend("api@127.0.0.1").Drained || !r.backend("api@127.0.0.2").Drained || r.backend("api2").Drained {
		t.Errorf("%+v", r.Status().Backends)
	}
	must.Do(t, r.Undrain("api"))
	if got := drainedOnDisk(t, cfg.StateFile); len(got) != 0 || r.backend("api@127.0.0.1").Drained {
		t.Errorf("after undrain: %q", got)
	}
}

// A successor gets the drains from its predecessor, not from the disk. Until it serves, nothing
// else can be drained, because the successor would not know.
func TestDrainsAreHandedOver(t *testing.T) {
	ca, s := three(t)
	cfg := Config{Source: sourceOf(s[:]...), StateFile: filepath.Join(t.TempDir(), "kept.json")}
	r := newRig(t, ca, cfg)
	must.Do(t, r.Drain("a"))
	cmd := exec.Command("true")
	r.HandOverDrains(cmd)
	if err := r.Drain("b"); !errors.Is(err, ErrHandingOver) {
		t.Errorf("a drain that the successor does not know of: %v", err)
	}
	at := slices.IndexFunc(cmd.Env, func(v string) bool { return strings.HasPrefix(v, envDrained+"=") })
	if at < 0 {
		t.Fatal("nothing is handed over")
	}
	r.KeepDrains() // the successor did not start
	if err := r.Undrain("a"); err != nil {
		t.Errorf("without a successor: %v", err)
	}
	if err := r.Drain("b"); err != nil {
		t.Error(err)
	}
	r.stop()
	_, value, _ := strings.Cut(cmd.Env[at], "=")
	t.Setenv(envDrained, value)
	cfg.Drained = InheritedDrains()
	if _, still := os.LookupEnv(envDrained); still {
		t.Error("it is left in the environment")
	}
	r = newRig(t, ca, cfg)
	if a, b := r.backend("a"), r.backend("b"); !a.Drained || b.Drained {
		t.Errorf("drained: %v %v, want a as handed over", a.Drained, b.Drained)
	}
	r.stop()
	cfg.Drained = []string{} // handed over: none
	if r = newRig(t, ca, cfg); r.backend("a").Drained {
		t.Error("the disk outweighs the predecessor")
	}
	if InheritedDrains() != nil {
		t.Error("a predecessor of an older version hands something over")
	}
}

// Only Drain drains the last backend, and DrainSafely refuses.
func TestLastBackendIsNotDrainedSafely(t *testing.T) {
	ca, s := three(t)
	log := &lines{}
	r := newRig(t, ca, Config{
		Source: sourceOf(s[0], s[1]), AdminSocket: filepath.Join(t.TempDir(), "lb.sock"), Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	r.untilReady("a", "b")
	admin := NewClient(r.cfg.AdminSocket)
	eventually(t, "the admin socket", func() bool { return admin.DrainSafely(t.Context(), "a") == nil })
	if err := admin.DrainSafely(t.Context(), "b"); !errors.Is(err, ErrLastBackend) || r.backend("b").Drained {
		t.Errorf("the last one: %v", err)
	}
	if err := admin.DrainSafely(t.Context(), "a"); err != nil {
		t.Errorf("one that is drained already: %v", err)
	}
	if err := admin.DrainSafely(t.Context(), "x"); !errors.Is(err, ErrNoBackend) {
		t.Error(err)
	}
	if err := admin.Drain(t.Context(), "b"); err != nil || !r.backend("b").Drained {
		t.Errorf("one who means it: %v", err)
	}
	if err := admin.Undrain(t.Context(), "b"); err != nil {
		t.Error(err)
	}
	if n := len(log.with("drained by an operator")); n != 3 || len(log.with("backend no longer drained by an operator", "backend=b")) != 1 {
		t.Errorf("logged: %q", log.with("drained"))
	}
}

// The log says once that the list is good again.
func TestGoodListIsTold(t *testing.T) {
	ca, s := three(t)
	path := filepath.Join(t.TempDir(), "list")
	good := s[0].addr + ",name=a\n"
	writeFile(t, path, good)
	log := &lines{}
	r := newRig(t, ca, Config{Source: File(path), Logger: slog.New(slog.NewTextHandler(log, nil))})
	for _, content := range []string{good, "nonsense\n", good, good} {
		writeFile(t, path, content)
		r.follow(t.Context(), true)
	}
	if got := log.with("level=INFO", "good again"); len(got) != 1 {
		t.Errorf("logged: %q", got)
	}
}

// If an admin socket's queue is full, its balancer has it open, and may be frozen and continue.
func TestFullQueueIsNoDeadBalancer(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lb.sock")
	fd := must.Get(unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))(t)
	defer unix.Close(fd)
	must.Do(t, errors.Join(unix.Bind(fd, &unix.SockaddrUnix{Name: path}), unix.Listen(fd, 0)))
	for {
		c, err := net.Dial("unix", path)
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		must.Do(t, err)
		defer c.Close()
	}
	b := &Balancer{cfg: Config{AdminSocket: path}}
	if err := b.checkNoOtherBalancer(); !errors.Is(err, ErrAdminTaken) {
		t.Errorf("got %v", err)
	}
}
