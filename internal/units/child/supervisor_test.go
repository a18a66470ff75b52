package child

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/unitstest"
)

func notifying(u units.Unit) units.Unit { u.Notify = true; return u }

func stateOf(t *testing.T, s *Supervisor, name string) units.State {
	t.Helper()
	state, _, _ := s.unit(name).get()
	return state
}

// awaitState waits until ok accepts the state of a unit.
func awaitState(t *testing.T, s *Supervisor, name, what string, ok func(units.State) bool) {
	t.Helper()
	testwait.For(t, name+": "+what, unitstest.Limit, func() error {
		if st := stateOf(t, s, name); !ok(st) {
			return fmt.Errorf("state %+v", st)
		}
		return nil
	})
}

func awaitActive(t *testing.T, s *Supervisor, names ...string) {
	t.Helper()
	for _, name := range names {
		awaitState(t, s, name, "active", func(st units.State) bool { return st.Active == units.Active })
	}
}

func alive(pid int) error {
	if syscall.Kill(pid, 0) == nil {
		return fmt.Errorf("pid %d lives", pid)
	}
	return nil
}

func TestStopsInReverseOrder(t *testing.T) {
	store := notifying(unitstest.Unit(t, "store", "-ready", "0s"))
	api := notifying(unitstest.Unit(t, "api", "-ready", "0s", "-stop-time", "200ms"))
	api.After = []string{"store"}
	lb := notifying(unitstest.Unit(t, "lb", "-ready", "0s", "-stop-time", "200ms"))
	lb.After = []string{"api"}
	s, result := running(t, configFor(t, store, api, lb))
	awaitActive(t, s, "store", "api", "lb")
	must.Do(t, s.Shutdown(t.Context()))
	if err := <-result; err != nil {
		t.Errorf("Run = %v, want nil", err)
	}
	var since []time.Time
	for _, name := range []string{"lb", "api", "store"} {
		st := stateOf(t, s, name)
		if st.Active != units.Inactive || st.LastExit != "exit status 0" {
			t.Errorf("%s: %+v, want inactive after a clean exit", name, st)
		}
		since = append(since, st.Since)
	}
	if !since[0].Before(since[1]) || !since[1].Before(since[2]) {
		t.Errorf("lb, api, store stopped at %v; want one after the other", since)
	}
	if err := s.Start(t.Context(), "lb"); !errors.Is(err, ErrStopping) {
		t.Errorf("Start after the end = %v, want ErrStopping", err)
	}
}

func TestWaitsForOrderOnlySoLong(t *testing.T) {
	never := notifying(unitstest.Unit(t, "never"))
	second := unitstest.Unit(t, "second")
	second.After, second.AfterTimeout = []string{"never"}, 200*time.Millisecond
	s, _ := running(t, configFor(t, never, second))
	awaitActive(t, s, "second")
	if st := stateOf(t, s, "never"); st.Active != units.Activating {
		t.Errorf("never is %s", st.Active)
	}
}

func TestDoesNotWaitForAStoppedUnit(t *testing.T) {
	first := unitstest.Unit(t, "first")
	second := unitstest.Unit(t, "second")
	second.After, second.AfterTimeout = []string{"first"}, time.Hour
	s, _ := running(t, configFor(t, first, second))
	awaitActive(t, s, "first", "second")
	for _, name := range []string{"second", "first"} {
		must.Do(t, s.Stop(t.Context(), name))
	}
	if err := s.Start(t.Context(), "second"); err != nil {
		t.Error(err)
	}
}

func TestBackOffGrowsAndProgramMayAppearLater(t *testing.T) {
	u := units.Unit{Name: "u", Exec: []string{"/nonexistent/program"}}
	cfg := configFor(t, u)
	cfg.Restart = backoff.Backoff{Base: time.Millisecond, Max: 20 * time.Millisecond, Jitter: -1}
	s, _ := running(t, cfg)
	err := s.Start(t.Context(), "u")
	if err == nil || !strings.Contains(err.Error(), "/nonexistent/program") {
		t.Errorf("Start = %v, want the program's name", err)
	}
	awaitState(t, s, "u", "many tries", func(st units.State) bool { return st.Restarts >= 8 && strings.Contains(st.LastExit, "no such file") })
	awaitState(t, s, "u", "the longest pause told", func(st units.State) bool { return strings.Contains(st.Status, "restarts in 20ms") })
}

func TestStartTimeout(t *testing.T) {
	u := notifying(unitstest.Unit(t, "u"))
	u.StartTimeout = 100 * time.Millisecond
	s, _ := running(t, configFor(t, u))
	err := s.Start(t.Context(), "u")
	if err == nil || !strings.Contains(err.Error(), "start timeout") || !strings.Contains(err.Error(), u.LogFile) {
		t.Errorf("Start = %v, want a start timeout and where the log is", err)
	}
}

func TestStopDuringStartEndsIt(t *testing.T) {
	s, _ := running(t, configFor(t, notifying(unitstest.Unit(t, "u"))))
	must.Do(t, s.Stop(t.Context(), "u"))
	result := make(chan error, 1)
	go func() { result <- s.Start(context.Background(), "u") }()
	awaitState(t, s, "u", "its process", func(st units.State) bool { return st.MainPID != 0 })
	must.Do(t, s.Stop(t.Context(), "u"))
	if err := <-result; err == nil {
		t.Error("Start of a unit that was stopped meanwhile returned nil")
	}
	if st := stateOf(t, s, "u"); st.Active != units.Inactive {
		t.Errorf("state %+v", st)
	}
}

func TestStopThatNobodyWaitsForGoesOn(t *testing.T) {
	u := notifying(unitstest.Unit(t, "u", "-ready", "0s", "-stop-time", "300ms"))
	s, _ := running(t, configFor(t, u))
	awaitActive(t, s, "u")
	pid := stateOf(t, s, "u").MainPID
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := s.Stop(ctx, "u"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Stop = %v, want a deadline", err)
	}
	must.Do(t, s.Start(t.Context(), "u")) // first waits for the end of the old one
	if st := stateOf(t, s, "u"); st.MainPID == pid || alive(pid) != nil {
		t.Errorf("state %+v, old pid %d: %v", st, pid, alive(pid))
	}
}

func TestRestartGoesOnWithoutItsCaller(t *testing.T) {
	u := notifying(unitstest.Unit(t, "u", "-ready", "0s", "-stop-time", "300ms"))
	s, _ := running(t, configFor(t, u))
	awaitActive(t, s, "u")
	pid := stateOf(t, s, "u").MainPID
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := s.Restart(ctx, "u", false); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Restart = %v, want a deadline", err)
	}
	awaitState(t, s, "u", "active again", func(st units.State) bool { return st.Active == units.Active && st.MainPID != pid && st.Restarts == 1 })
}

func TestLogsAndRotates(t *testing.T) {
	u := unitstest.Unit(t, "u", "-say", "hello from the unit")
	cfg := configFor(t, u)
	cfg.MaxLog = 1
	s, _ := running(t, cfg)
	want := func(path string) {
		t.Helper()
		testwait.For(t, "text in "+path, unitstest.Limit, func() error {
			b, err := os.ReadFile(path)
			if err == nil && !strings.Contains(string(b), "hello from the unit\n") {
				err = fmt.Errorf("it holds %q", b)
			}
			return err
		})
	}
	want(u.LogFile)
	must.Do(t, s.Restart(t.Context(), "u", false))
	want(u.LogFile + ".1")
	want(u.LogFile)
}

func TestSecondSupervisorIsRefused(t *testing.T) {
	cfg := configFor(t)
	running(t, cfg)
	s := must.Get(New(cfg))(t)
	if err := s.Run(t.Context()); !errors.Is(err, ErrInUse) {
		t.Errorf("Run = %v, want ErrInUse", err)
	}
	awaitOpen(t, cfg.Socket) // the first one is not affected
}

func TestStaleSocketsAreReplaced(t *testing.T) {
	cfg := configFor(t, unitstest.Unit(t, "u"))
	stream := must.Get(net.ListenUnix("unix", &net.UnixAddr{Name: cfg.Socket, Net: "unix"}))(t)
	stream.SetUnlinkOnClose(false)
	datagram := must.Get(net.ListenUnixgram("unixgram", &net.UnixAddr{Name: cfg.NotifySocket, Net: "unixgram"}))(t)
	stream.Close()
	datagram.Close() // closing either does not remove its file
	s, _ := running(t, cfg)
	awaitActive(t, s, "u")
	if info, err := os.Stat(cfg.Socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("control socket: %v, %v; want mode 0600", info.Mode(), err)
	}
}

// supervisorProcess runs a supervisor of the units given as JSON in this process, so that tests
// can kill and stop it.
func supervisorProcess(args []string) (code int, ok bool) {
	if len(args) != 4 || args[1] != "supervisor-process" {
		return 0, false
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	cfg := Config{Socket: args[2], NotifySocket: args[2] + ".n"}
	err := json.Unmarshal([]byte(args[3]), &cfg.Units)
	var s *Supervisor
	if err == nil {
		s, err = New(cfg)
	}
	if err == nil {
		err = s.Run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1, true
	}
	return 0, true
}

// runElsewhere starts a supervisor of the units in a separate process.
func runElsewhere(t *testing.T, all ...units.Unit) (cmd *exec.Cmd, socket string) {
	t.Helper()
	exe := must.Get(os.Executable())(t)
	b := must.Get(json.Marshal(all))(t)
	socket = shortDir(t) + "/s"
	cmd = exec.Command(exe, "supervisor-process", socket, string(b))
	cmd.Stderr = os.Stderr
	must.Do(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	awaitOpen(t, socket)
	return cmd, socket
}

// A supervisor that was itself stopped must not treat pings that are still in its socket as
// missed.
func TestAStoppedSupervisorDoesNotKillItsUnits(t *testing.T) {
	u := notifying(unitstest.Unit(t, "u", "-ready", "0s", "-ping"))
	u.WatchdogSec = time.Second
	cmd, socket := runElsewhere(t, u)
	c := NewClient(socket)
	must.Do(t, c.Start(t.Context(), "u"))
	before := must.Get(c.Units(t.Context()))(t)
	for range 3 {
		must.Do(t, cmd.Process.Signal(syscall.SIGSTOP))
		<-time.After(2 * u.WatchdogSec)
		must.Do(t, cmd.Process.Signal(syscall.SIGCONT))
		<-time.After(u.WatchdogSec / 2)
	}
	after, err := c.Units(t.Context())
	if err != nil || after[0].MainPID != before[0].MainPID || after[0].Restarts != 0 {
		t.Errorf("before %+v, after %+v, %v; want the same process", before, after, err)
	}
}

func TestUnitsDieWithTheirSupervisor(t *testing.T) {
	cmd, socket := runElsewhere(t, unitstest.Unit(t, "u", "-ignore-term"))
	var pid int
	testwait.For(t, "the unit's process", unitstest.Limit, func() error {
		ps, err := NewClient(socket).Processes(t.Context())
		if err != nil || len(ps) != 1 {
			return fmt.Errorf("%+v, %w", ps, err)
		}
		pid = ps[0].PID
		return nil
	})
	must.Do(t, cmd.Process.Kill())
	testwait.For(t, "the end of its unit", unitstest.Limit, func() error { return alive(pid) })
	if _, err := NewClient(socket).Units(t.Context()); !errors.Is(err, ErrUnreachable) {
		t.Errorf("Units = %v, want ErrUnreachable", err)
	}
	// The next supervisor can start, whatever the killed one has left.
	s := must.Get(New(Config{Socket: socket, NotifySocket: socket + ".n"}))(t)
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- s.Run(ctx) }()
	awaitOpen(t, socket)
	cancel()
	if err := <-result; err != nil {
		t.Errorf("Run = %v", err)
	}
}
