package singleton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

// shortTTL is a lease whose end a test can wait for, and that outlasts the start of a supervisor or gate on a busy machine.
const shortTTL = 10 * time.Second

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == SupervisorArg {
		err := SupervisorMain(func(_ context.Context, raw json.RawMessage) {
			var file string
			if json.Unmarshal(raw, &file) == nil {
				_ = os.WriteFile(file, []byte("orphaned"), 0o600)
			}
		})
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if len(os.Args) == 2 && os.Args[1] == GateArg {
		if err := GateMain(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if err := process.BecomeSubreaper(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	parallel.AtLeast(10)
	etcdtest.VerifyTestMain(m)
}

// supervise starts this binary as a supervisor.
func supervise(t *testing.T, job supervisorJob) (*supervised, error) {
	return startSupervised(t.Context(), []string{os.Args[0], SupervisorArg}, job, nil)
}

// candidacy is one elector, on a lock in memory.
type candidacy struct {
	t      *testing.T
	mem    leasetest.Memory
	e      *lease.Elector
	cancel context.CancelFunc
	res    chan error
}

// campaign runs the elector until cancel is called, or the test ends.
func (s *candidacy) campaign(work Work) {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel, s.res = cancel, make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { s.res <- s.e.Run(ctx, work.Lead) })
	s.t.Cleanup(func() { cancel(); running.Wait() })
}

// stop ends the campaign, which must not fail.
func (s *candidacy) stop() {
	s.t.Helper()
	s.cancel()
	if err := <-s.res; err != nil {
		s.t.Errorf("run: %v", err)
	}
}

func (s *candidacy) released() bool {
	rec, _ := s.mem.Read(s.t.Context())
	return rec.Ended
}

// childTest is a candidacy with a Child.
type childTest struct {
	candidacy
	child *Child
	out   string
	mu    sync.Mutex
	ends  []string
}

func newChildTest(t *testing.T, script string, edit func(*ChildConfig)) *childTest {
	t.Helper()
	s := &childTest{candidacy: candidacy{t: t}, out: filepath.Join(t.TempDir(), "out")}
	var err error
	s.e, err = lease.New(lease.Config{Lock: &s.mem, Holder: "m1", Once: true, TTL: shortTTL, RenewEvery: 400 * time.Millisecond})
	must.Do(t, err)
	cfg := ChildConfig{
		Command: []string{"sh", "-c", script}, Env: []string{"OUT=" + s.out}, Key: "k", Holder: "m1",
		Supervisor: []string{os.Args[0], SupervisorArg}, StopGrace: 10 * time.Second,
		Events: Events{Ended: func(how string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.ends = append(s.ends, how)
		}},
	}
	if edit != nil {
		edit(&cfg)
	}
	s.child = must.Get(NewChild(cfg))(t)
	return s
}

// startChild is newChildTest with an elector that runs.
func startChild(t *testing.T, script string, edit func(*ChildConfig)) *childTest {
	t.Helper()
	s := newChildTest(t, script, edit)
	s.campaign(s.child)
	return s
}

// lines waits for n lines of output of the script.
func (s *childTest) lines(n int) []string {
	s.t.Helper()
	var got []string
	testwait.For(s.t, fmt.Sprintf("%d lines of output", n), 20*time.Second, func() error {
		data, _ := os.ReadFile(s.out)
		got = strings.Fields(string(data))
		if len(got) < n {
			return fmt.Errorf("have %q, ends %q", got, s.ended())
		}
		return nil
	})
	return got
}

// pid returns the first line of output, a PID. It also waits until podmaster knows of the
// start, because the command may be quicker than its supervisor's report.
func (s *childTest) pid() int {
	s.t.Helper()
	pid := atoi(s.t, s.lines(1)[0])
	testwait.Until(s.t, "the start to be known", 20*time.Second, func() bool { return s.child.PID() != 0 })
	return pid
}

func (s *childTest) ended() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.ends...)
}

func awaitDeath(t *testing.T, pid int) {
	t.Helper()
	testwait.For(t, fmt.Sprintf("pid %d to be dead", pid), 10*time.Second, func() error {
		data, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
		if err == nil && !strings.Contains(string(data), ") Z ") {
			return errors.New(string(data))
		}
		return nil
	})
}

func atoi(t *testing.T, s string) int {
	t.Helper()
	return must.Get(strconv.Atoi(s))(t)
}

const forever = `while :; do sleep 0.02; done`

func TestChildsEnvironment(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "/nowhere")
	s := startChild(t, `echo "$PODMASTER_TOKEN/$PODMASTER_KEY/$PODMASTER_HOLDER/$NOTIFY_SOCKET/" >>$OUT; `+forever, nil)
	if got := s.lines(1)[0]; got != "1/k/m1//" {
		t.Errorf("environment %q", got)
	}
}

func TestPoliteStopConfirmsAndReleases(t *testing.T) {
	s := startChild(t, `trap 'echo bye >>$OUT; exit 0' TERM; echo $$ >>$OUT; `+forever, nil)
	pid := s.pid()
	s.stop()
	if got := s.lines(2)[1]; got != "bye" {
		t.Errorf("the command did not get SIGTERM: %q", got)
	}
	awaitDeath(t, pid)
	if !s.released() {
		t.Error("not released")
	}
}

func TestStubbornChildIsKilledAfterTheGrace(t *testing.T) {
	s := startChild(t, `trap '' TERM; echo $$ >>$OUT; `+forever, func(c *ChildConfig) { c.StopGrace = 50 * time.Millisecond })
	pid := s.pid()
	s.stop()
	awaitDeath(t, pid)
	if ends := s.ended(); len(ends) != 1 || ends[0] != "stopped, killed" {
		t.Errorf("ends %q", ends)
	}
}

func TestRestartInPlaceKeepsTheTerm(t *testing.T) {
	s := startChild(t, `echo $PODMASTER_TOKEN >>$OUT; [ $(wc -l <$OUT) -ge 3 ] && `+forever+`; exit 3`, nil)
	got := s.lines(3)
	if got[0] != "1" || got[1] != "1" || got[2] != "1" {
		t.Errorf("tokens %q", got)
	}
	if ends := s.ended(); len(ends) != 2 || ends[0] != "exit status 3" {
		t.Errorf("ends %q", ends)
	}
}

func TestCrashBudgetHandsOver(t *testing.T) {
	var failures atomic.Int32
	s := startChild(t, `echo $PODMASTER_TOKEN >>$OUT; exit 1`, func(c *ChildConfig) {
		c.CrashBudget, c.Events.Failed = 2, func(int) { failures.Add(1) }
	})
	s.lines(3)
	testwait.For(t, "the hand-over", 10*time.Second, func() error {
		rec, _ := s.mem.Read(context.Background())
		if !rec.Ended || !strings.Contains(rec.Reason, "3 ends within") || failures.Load() < 3 {
			return fmt.Errorf("%+v after %d failures", rec, failures.Load())
		}
		return nil
	})
}

func TestOneShot(t *testing.T) {
	for code, want := range map[string]bool{"0": true, "7": false} {
		s := startChild(t, `echo x >>$OUT; exit `+code, func(c *ChildConfig) { c.OneShot = true })
		err := <-s.res
		var exit *ExitError
		if want != (err == nil) || (!want && (!errors.As(err, &exit) || exit.Exit.ShellCode() != 7)) {
			t.Errorf("exit %s: %v", code, err)
		}
		if !s.released() {
			t.Errorf("exit %s: not released", code)
		}
	}
}

func TestLostRecordKillsTheChild(t *testing.T) {
	s := startChild(t, `trap '' TERM; echo $$ >>$OUT; `+forever, nil)
	pid := s.pid()
	s.mem.Delete()
	if err := <-s.res; !errors.Is(err, lease.ErrLost) {
		t.Errorf("run: %v", err)
	}
	awaitDeath(t, pid)
}

// A suspended command continues when a deadline arrives that is still ahead. If it is to stop,
// it is killed, because it may not execute anything.
func TestSuspendedCommand(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	out := filepath.Join(t.TempDir(), "out")
	clock := lease.Boottime{}
	deadline := clock.Now() + shortTTL
	g, err := supervise(t, supervisorJob{Deadline: deadline, Command: &supervisedCommand{
		// For a command in the foreground sh uses vfork, and if it is suspended during that, its state is D and not T.
		Path: "sh", Args: []string{"-c", `trap 'echo bye >>$OUT; exit' TERM; while :; do echo x >>$OUT; sleep 0.01 & wait; done`},
		Env: []string{"OUT=" + out, "PATH=" + os.Getenv("PATH")}, Slack: time.Minute, Suspend: time.Minute,
	}})
	must.Do(t, err)
	text := func() string {
		b, err := os.ReadFile(out)
		if err != nil {
			t.Error(err)
		}
		return string(b)
	}
	order := func(o supervisorOrder) {
		t.Helper()
		if err := g.send(o); err != nil {
			t.Error(err)
		}
	}
	// suspended waits until the command is, and returns what it has written.
	suspended := func() string {
		t.Helper()
		select {
		case since := <-g.suspended:
			if since != deadline {
				t.Errorf("suspended since %v, want %v", since, deadline)
			}
		case r := <-g.ended:
			t.Fatalf("it was killed instead: %+v", r)
		}
		return text()
	}
	suspended()
	// Somebody continues it. The next order, which comes all the time, suspends it again.
	idle := text()
	must.Do(t, syscall.Kill(-g.pid, syscall.SIGCONT))
	testwait.Until(t, "it to continue, because there is no order", time.Minute, func() bool { return text() != idle })
	testwait.For(t, "it to be suspended again", time.Minute, func() error {
		order(supervisorOrder{Deadline: deadline})
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", g.pid))
		if err == nil && !strings.Contains(string(stat), ") T ") {
			err = errors.New("it runs")
		}
		return err
	})
	deadline += time.Millisecond
	order(supervisorOrder{Deadline: deadline})
	before := suspended()
	deadline += time.Millisecond
	order(supervisorOrder{Deadline: deadline})
	if now := suspended(); now != before {
		t.Errorf("a deadline that had passed made it continue: %q", strings.TrimPrefix(now, before))
	}
	deadline = clock.Now() + 5*time.Second
	order(supervisorOrder{Deadline: deadline})
	if now := suspended(); now == before {
		t.Error("a later deadline did not make it continue")
	}
	order(supervisorOrder{Stop: true})
	if r, ok := <-g.ended; !ok || r.Signal != syscall.SIGKILL || strings.Contains(text(), "bye") {
		t.Errorf("ended: %+v, %v; it wrote %q", r, ok, text())
	}
	if err := g.finish(10 * time.Second); err != nil {
		t.Error(err)
	}
}

// A suspended command is killed if podmaster hangs.
func TestSuspendedCommandOfAFrozenPodmaster(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	g, err := supervise(t, supervisorJob{
		Deadline: lease.Boottime{}.Now() + shortTTL,
		Command:  &supervisedCommand{Path: "sleep", Args: []string{"1000"}, Env: os.Environ(), Slack: time.Minute, Suspend: 100 * time.Millisecond},
	})
	must.Do(t, err)
	if r, ok := <-g.ended; !ok || len(g.suspended) == 0 || !r.Expired || r.Signal != syscall.SIGKILL {
		t.Errorf("ended: %+v, %v", r, ok)
	}
	if err := g.finish(10 * time.Second); err != nil {
		t.Error(err)
	}
}

func TestDaemonDiesWithTheTerm(t *testing.T) {
	s := startChild(t, `setsid sh -c 'echo $$ >>$OUT; exec sleep 1000' </dev/null >/dev/null 2>&1 & `+forever, nil)
	pid := s.pid()
	s.cancel()
	<-s.res
	awaitDeath(t, pid)
}

func TestKilledGuardTakesTheChildAlong(t *testing.T) {
	s := startChild(t, `setsid sh -c 'echo $$ >>$OUT; exec sleep 1000' </dev/null >/dev/null 2>&1 & echo $PPID >>$OUT; `+forever, nil)
	first := s.lines(2)
	var supervisor, daemon int
	for _, line := range first {
		pid := atoi(t, line)
		if cmd, _ := os.ReadFile("/proc/" + line + "/cmdline"); strings.Contains(string(cmd), SupervisorArg) {
			supervisor = pid
		} else {
			daemon = pid
		}
	}
	must.Do(t, syscall.Kill(supervisor, syscall.SIGKILL))
	awaitDeath(t, daemon)
	s.lines(4) // the command is restarted
}

func TestStopWorksWithAStoppedGuard(t *testing.T) {
	s := startChild(t, `echo $PPID >>$OUT; echo $$ >>$OUT; `+forever, func(c *ChildConfig) { c.StopGrace = 100 * time.Millisecond })
	got := s.lines(2)
	s.pid()
	must.Do(t, syscall.Kill(atoi(t, got[0]), syscall.SIGSTOP))
	s.cancel()
	<-s.res
	awaitDeath(t, atoi(t, got[1]))
	if !s.released() {
		t.Error("not released")
	}
}

func TestUnhealthyIsRestarted(t *testing.T) {
	var sick atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if sick.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer srv.Close()
	h := must.Get(NewHealth(HealthConfig{URL: srv.URL, Every: 10 * time.Millisecond, Fails: 2}))(t)
	var probed atomic.Int32
	s := startChild(t, `echo $$ >>$OUT; `+forever, func(c *ChildConfig) {
		c.Health = h
		c.Events.Health = func(err error) {
			if err == nil {
				probed.Add(1)
			}
		}
	})
	s.lines(1)
	testwait.Until(t, "a good probe", 10*time.Second, func() bool { return probed.Load() != 0 })
	sick.Store(true)
	testwait.For(t, "the end of the sick one", 10*time.Second, func() error {
		data, _ := os.ReadFile(s.out)
		if n := len(strings.Fields(string(data))); n < 2 {
			return fmt.Errorf("%d starts", n)
		}
		return nil
	})
	sick.Store(false)
}

func TestOrphanedGuardKillsTheCommandAndCallsOrphan(t *testing.T) {
	// The end of the pipe tells the supervisor that podmaster has died.
	file := filepath.Join(t.TempDir(), "will")
	cleanup := must.Get(json.Marshal(file))(t)
	start := &supervisedCommand{Path: "sleep", Args: []string{"1000"}, Env: os.Environ()}
	g := must.Get(supervise(t, supervisorJob{Command: start, Orphan: cleanup, Deadline: lease.Boottime{}.Now() + time.Hour}))(t)
	g.close()
	g.supervisor.Wait()
	awaitDeath(t, g.pid)
	if got, err := os.ReadFile(file); err != nil || string(got) != "orphaned" {
		t.Errorf("the will: %q, %v", got, err)
	}
}

func TestGuardKeepsTheDeadline(t *testing.T) {
	job := supervisorJob{Command: &supervisedCommand{Path: "sleep", Args: []string{"1000"}, Env: os.Environ()}}
	clock := lease.Boottime{}
	var (
		g        *supervised
		deadline time.Duration
		err      = errors.New("ended before")
	)
	// On a busy machine the supervisor itself may take longer to start.
	for d := 300 * time.Millisecond; err != nil && strings.Contains(err.Error(), "ended before") && d < time.Minute; d *= 2 {
		deadline = clock.Now() + d
		job.Deadline = deadline
		g, err = supervise(t, job)
	}
	must.Do(t, err)
	r, ok := <-g.ended
	if !ok || !r.Expired || r.Signal != syscall.SIGKILL {
		t.Errorf("report %+v, %v", r, ok)
	}
	if clock.Now() < deadline {
		t.Error("killed before the deadline")
	}
	if err := g.finish(time.Second); err != nil {
		t.Error(err)
	}
	// After the deadline it starts nothing.
	job.Deadline = 1
	if _, err := supervise(t, job); err == nil || !strings.Contains(err.Error(), "ended before") {
		t.Errorf("a start after the deadline: %v", err)
	}
}

// If the supervisor is stopped and podmaster does nothing either, the kernel kills the supervisor soon
// after the deadline, and the command with it. With each mistake, the command lives on.
func TestStoppedGuardDiesAtTheDeadline(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	for name, c := range map[string]struct {
		suspend time.Duration
		mistake func(*supervisorJob)
	}{
		"a command":                          {},
		"a command that was suspended":       {suspend: time.Minute},
		"the guard knows a later deadline":   {mistake: func(j *supervisorJob) { j.Deadline += time.Hour }},
		"the kernel does not kill the guard": {mistake: func(j *supervisorJob) { j.Command.Slack = 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			patience := 5 * time.Second
			if c.mistake != nil {
				patience = time.Second
			}
			for !stopSupervisor(t, c.suspend, patience, c.mistake) {
				if patience *= 2; patience > 2*time.Minute {
					t.Fatal("the guard always ends before it is stopped")
				}
			}
		})
	}
}

// stopSupervisor stops a supervisor whose deadline is after patience, and checks when the command dies: with a
// mistake, it must not. It returns false if the machine was so busy that the supervisor ended before that.
func stopSupervisor(t *testing.T, suspend, patience time.Duration, mistake func(*supervisorJob)) bool {
	t.Helper()
	slack := patience / 10
	file := filepath.Join(t.TempDir(), "pid")
	script := "sleep 1000 & echo $! >" + file + "; wait" // the work is not a child of the supervisor
	deadline := lease.Boottime{}.Now() + patience
	job := supervisorJob{Command: &supervisedCommand{Path: "sh", Args: []string{"-c", script}, Env: os.Environ(), Slack: slack, Suspend: suspend}, Deadline: deadline}
	if mistake != nil {
		mistake(&job)
	}
	g, err := supervise(t, job)
	if err != nil {
		if !strings.Contains(err.Error(), "ended before") {
			t.Fatal(err)
		}
		return false
	}
	defer func() {
		if err := g.kill(); err != nil {
			t.Error(err)
		}
	}()
	gone := func() bool {
		select {
		case <-g.gone:
			return true
		default:
			return false
		}
	}
	var work int
	testwait.For(t, "the script's own child", time.Minute+patience, func() error {
		data, err := os.ReadFile(file)
		switch {
		case err == nil && strings.HasSuffix(string(data), "\n"):
			work = atoi(t, strings.TrimSpace(string(data)))
		case !gone():
			return errors.New("not yet")
		}
		return nil
	})
	if suspend > 0 {
		select {
		case <-g.suspended:
		case <-g.gone:
			return false
		}
		deadline = lease.Boottime{}.Now() + patience
		must.Do(t, g.send(supervisorOrder{Deadline: deadline}))
		testwait.For(t, "the command to continue", time.Minute+patience, func() error {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", work))
			if err == nil && strings.Contains(string(stat), ") T ") && !gone() {
				return errors.New("it is suspended")
			}
			return nil
		})
	}
	if gone() || g.supervisor.Signal(syscall.SIGSTOP) != nil {
		return false
	}
	if mistake != nil {
		late, stop := lease.Boottime{}.At(deadline + 2*slack)
		defer stop()
		select {
		case <-late:
		case <-g.supervisor.Done():
			if _, ok := <-g.ended; ok {
				return false // it has ended the command before it was stopped
			}
			t.Error("no test notices this mistake")
		}
		return true
	}
	select {
	case <-g.supervisor.Done():
	case <-time.After(time.Minute + patience):
		t.Error("the stopped guard lives on")
		return true
	}
	if _, ok := <-g.ended; ok {
		return false // it has ended the command before it was stopped
	}
	end := g.supervisor.Wait()
	if now := (lease.Boottime{}).Now(); end.Signal != syscall.SIGKILL || now < deadline+slack {
		t.Errorf("ended by %v, %v after the deadline", end, now-deadline)
	}
	awaitDeath(t, g.pid)
	awaitDeath(t, work)
	return true
}

func TestNewChildRefuses(t *testing.T) {
	for name, cmd := range map[string][]string{"nothing": nil, "empty": {""}, "not found": {"no-such-program-here"}} {
		if _, err := NewChild(ChildConfig{Command: cmd}); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestBudget(t *testing.T) {
	b := budget{limit: 2, window: time.Minute}
	for i, want := range []bool{false, false, true} {
		if got := b.spend(time.Duration(i) * time.Second); got != want {
			t.Errorf("failure %d: %v", i, got)
		}
	}
	if b.spend(2*time.Minute) || b.used() != 1 {
		t.Error("old failures still count")
	}
}

func TestHealthRefuses(t *testing.T) {
	for name, cfg := range map[string]HealthConfig{
		"no scheme":        {URL: "127.0.0.1:10259/healthz"},
		"ftp":              {URL: "ftp://127.0.0.1/"},
		"insecure, remote": {URL: "https://10.0.0.1/healthz", Insecure: true},
		"no CA":            {URL: "https://localhost/", CAFile: "/nowhere"},
		"negative":         {URL: "http://localhost/", Every: -1},
	} {
		if _, err := NewHealth(cfg); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	for _, cfg := range []HealthConfig{{URL: "https://127.0.1.1:10259/healthz", Insecure: true}, {URL: "https://localhost/", Insecure: true}, {URL: "http://10.0.0.1/x"}} {
		if _, err := NewHealth(cfg); err != nil {
			t.Errorf("%s: %v", cfg.URL, err)
		}
	}
}

func TestProbe(t *testing.T) {
	hang := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/bad":
			http.Error(w, "broken", http.StatusServiceUnavailable)
		case "/away":
			http.Redirect(w, r, "/good", http.StatusFound)
		case "/hang":
			<-hang
		}
	}))
	defer srv.Close()
	defer close(hang)
	for path, want := range map[string]string{"/good": "", "/bad": "broken", "/away": "302", "/hang": "deadline"} {
		timeout := time.Minute
		if path == "/hang" {
			timeout = 200 * time.Millisecond
		}
		h, err := NewHealth(HealthConfig{URL: srv.URL + path, Timeout: timeout})
		must.Do(t, err)
		err = h.Probe(t.Context())
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", path, err)
		}
	}
}
