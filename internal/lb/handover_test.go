package lb

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/hactl/hactl/internal/base/socketfile"
	"github.com/hactl/hactl/internal/lb/handover"
	"github.com/hactl/hactl/internal/lb/listen"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const successorEnv = "LB_TEST_SUCCESSOR"

// A successor takes the sockets over while clients keep connecting. None is refused, and the
// predecessor continues to serve the old connections.
func TestHandOver(t *testing.T) {
	backend := echoServer(t)
	f := listener(t, "127.0.0.1:0")
	keep := must.Get(detach(f))(t)
	own := os.NewFile(uintptr(keep), "own")
	spare := listenerCopy(t, own)
	r := newRig(t, nil, Config{Listeners: []*os.File{own}, Source: Static([]Backend{{Address: backend}}), Check: Check{Kind: CheckTCP}, DrainTimeout: time.Hour})
	old := must.Get(net.Dial("tcp", r.addr))(t)
	defer old.Close()
	say(t, old, "old")

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var tries atomic.Int64
	wg.Go(func() {
		for ctx.Err() == nil {
			c, err := net.Dial("tcp", r.addr)
			if err != nil {
				t.Errorf("try %d: %v", tries.Load(), err)
				return
			}
			say(t, c, "new")
			_ = c.Close()
			tries.Add(1)
		}
	})
	cmd := exec.Command(os.Args[0], "-test.run=^TestSuccessor$")
	cmd.Env = append(os.Environ(), successorEnv+"="+backend, "WATCHDOG_USEC=10000000", "WATCHDOG_PID="+strconv.Itoa(os.Getpid()))
	stdin, in, err1 := os.Pipe()
	out, stdout, err2 := os.Pipe()
	must.Do(t, errors.Join(err1, err2))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, stdout
	pid, err := handover.StartSuccessor(ctx, cmd, []*os.File{spare}, patience)
	_, _ = stdin.Close(), stdout.Close()
	if err != nil {
		said, _ := io.ReadAll(out)
		t.Fatalf("%v\n%s", err, said)
	}
	if pid <= 1 || pid == cmd.Process.Pid || parentOf(t, pid) == os.Getpid() {
		t.Errorf("the successor %d is a child of this process, %d; systemd would not wait for its end", pid, os.Getpid())
	}
	_ = spare.Close()
	r.KeepConnections()
	stopped := r.beginStop()
	eventually(t, "the predecessor to accept nothing", func() bool { return r.stopping.Load() })
	before := tries.Load()
	eventually(t, "the successor to serve", func() bool { return tries.Load() > before+5 })
	say(t, old, "still here")
	select {
	case <-stopped:
		t.Error("the predecessor ended with a connection open")
	default:
	}
	_ = old.Close()
	<-stopped
	cancel()
	wg.Wait()
	_ = in.Close()
	if said, err := io.ReadAll(out); err != nil || !strings.Contains(string(said), "PASS") { // until the process has ended
		t.Errorf("successor: %v\n%s", err, said)
	}
}

// A predecessor of an older version leaves WATCHDOG_PID in the environment, which names itself.
// The successor pings systemd's watchdog all the same.
func TestSuccessorOfAnOlderVersionAnswersTheWatchdog(t *testing.T) {
	socket := listener(t, "127.0.0.1:0")
	defer socket.Close()
	stdin, in, err1 := os.Pipe()
	out, stdout, err2 := os.Pipe()
	ready, says, err3 := os.Pipe()
	must.Do(t, errors.Join(err1, err2, err3))
	defer out.Close()
	defer ready.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSuccessor$")
	cmd.Env = append(os.Environ(), successorEnv+"="+echoServer(t), "WATCHDOG_USEC=10000000", "WATCHDOG_PID="+strconv.Itoa(os.Getpid()),
		"HACTL_LB_DETACH=1", "HACTL_LB_INHERIT=1", "HACTL_LB_READY=4")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, stdout
	cmd.ExtraFiles = []*os.File{socket, says}
	err := cmd.Run() // this process only starts the successor
	_, _, _ = stdin.Close(), stdout.Close(), says.Close()
	if err != nil {
		t.Error(err)
	}
	if said, err := io.ReadAll(ready); err != nil || !strings.HasSuffix(string(said), "\nready\n") { // until the successor has closed the pipe
		t.Errorf("successor: %q, %v", said, err)
	}
	_ = in.Close()
	if said, err := io.ReadAll(out); err != nil || !strings.Contains(string(said), "PASS") { // until the process has ended
		t.Errorf("successor: %v\n%s", err, said)
	}
}

// A balancer that has handed over closes its quiet connections one after the other, before the
// drain timeout (here the default) is over. None is reset.
func TestHandedOverConnectionsAreNotReset(t *testing.T) {
	t.Parallel()
	var handed atomic.Bool
	r := newRig(t, nil, Config{
		Source: Static([]Backend{{Address: echoServer(t)}}), Check: Check{Kind: CheckTCP}, Watchdog: 100 * time.Millisecond,
		Notify: func(s string) {
			if handed.Load() {
				t.Errorf("it tells the service manager %s, who listens to the successor", s)
			}
		},
	})
	var conns []net.Conn
	for range 40 {
		c := must.Get(net.Dial("tcp", r.addr))(t)
		defer c.Close()
		for range 3 { // fewer could be part of the handshake
			say(t, c, "hello")
		}
		conns = append(conns, c)
	}
	r.KeepConnections()
	r.untilTick(0) // a last word that was under way
	handed.Store(true)
	stopped := r.beginStop()
	counts := map[int64]bool{}
	for end := time.Now().Add(patience); !counts[0]; time.Sleep(5 * time.Millisecond) { // much more often than eventually looks
		if counts[r.engine.Open()] = true; time.Now().After(end) {
			t.Fatalf("%d connections do not end", r.engine.Open())
		}
	}
	if len(counts) < len(conns)/4 {
		t.Errorf("of %d open connections many ended at once: seen were %v", len(conns), counts)
	}
	for i, c := range conns {
		_ = c.SetDeadline(time.Now().Add(patience))
		if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
			t.Errorf("connection %d: %v, want an orderly end", i, err)
		}
	}
	<-stopped
}

func TestEndNow(t *testing.T) {
	for _, tc := range []struct {
		open          int64
		passed, whole time.Duration
		want          int
	}{
		{1000, 0, 10 * time.Second, 0},
		{1000, 4900 * time.Millisecond, 10 * time.Second, 0},
		{1000, 5 * time.Second, 10 * time.Second, 10}, // a hundred rounds are left
		{500, 7500 * time.Millisecond, 10 * time.Second, 10},
		{3, 5 * time.Second, 10 * time.Second, 1},
		{7, 9990 * time.Millisecond, 10 * time.Second, 7},
		{7, 11 * time.Second, 10 * time.Second, 7},
		{7, 0, time.Millisecond, 0},
		{0, 6 * time.Second, 10 * time.Second, 0},
	} {
		if got := endNow(tc.open, tc.passed, tc.whole); got != tc.want {
			t.Errorf("%d open after %v of %v: %d, want %d", tc.open, tc.passed, tc.whole, got, tc.want)
		}
	}
}

func parentOf(t *testing.T, pid int) int {
	t.Helper()
	data := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))(t)
	_, rest, _ := strings.Cut(string(data), ") ")
	var state string
	var ppid int
	must.Get(fmt.Sscan(rest, &state, &ppid))(t)
	return ppid
}

// TestSuccessor is the process that TestHandOver starts.
func TestSuccessor(t *testing.T) {
	backend := os.Getenv(successorEnv)
	if backend == "" {
		return // not started by TestHandOver
	}
	if every, err := daemon.SdWatchdogEnabled(false); err != nil || every != 10*time.Second {
		t.Errorf("the service manager's watchdog gets an answer each %v, %v; want 10s as the predecessor", every, err)
	}
	files, ready, err := handover.Inherited()
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	b, err := New(Config{Listeners: files, Source: Static([]Backend{{Address: backend}}), Check: Check{Kind: CheckTCP}, Notify: func(s string) {
		if s == "READY=1" {
			ready()
		}
	}})
	must.Do(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- b.Run(ctx) }()
	_, _ = io.Copy(io.Discard, os.Stdin)
	cancel()
	must.Do(t, <-done)
}

// --listen and --admin replace a socket, but not any other file.
func TestOtherFilesStay(t *testing.T) {
	path := must.WriteFile(t, filepath.Join(t.TempDir(), "precious"), "mine")
	_, _, err := listen.Open(t.Context(), []string{"unix:" + path}, nil)
	if !errors.Is(err, socketfile.ErrNotSocket) {
		t.Errorf("listen: %v, want ErrNotSocket", err)
	}
	b := &Balancer{cfg: Config{AdminSocket: path}}
	if ln, err := b.listenAdmin(); !errors.Is(err, socketfile.ErrNotSocket) {
		t.Errorf("admin socket: %v, %v, want ErrNotSocket", ln, err)
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != "mine" {
		t.Errorf("the file is %q now, %v", text, err)
	}
}

func listenerCopy(t *testing.T, f *os.File) *os.File {
	t.Helper()
	fd := must.Get(listen.Dup(f))(t)
	return os.NewFile(uintptr(fd), addressOf(t, f))
}

func echoServer(t *testing.T) string {
	return tcpServer(t, func(c *net.TCPConn) { _, _ = io.Copy(c, c) })
}

func say(t *testing.T, c net.Conn, what string) {
	t.Helper()
	if err := exchange(c, what); err != nil {
		t.Error(err)
	}
}

// exchange returns an error unless the echo server answers.
func exchange(c net.Conn, what string) error {
	_ = c.SetDeadline(time.Now().Add(patience))
	if _, err := fmt.Fprintln(c, what); err != nil {
		return fmt.Errorf("say %q: %w", what, err)
	}
	if got, err := bufio.NewReader(c).ReadString('\n'); err != nil || got != what+"\n" {
		return fmt.Errorf("said %q, heard %q, %w", what, got, err)
	}
	return nil
}

// If a service manager also has the sockets, a stopping balancer serves new clients while an
// old connection finishes. Otherwise they would have to wait for the next balancer.
func TestNewcomersAreServedUntilTheOldHaveFinished(t *testing.T) {
	stopping := make(chan struct{})
	r := newRig(t, nil, Config{
		Held: true, Source: Static([]Backend{{Address: echoServer(t)}}), Check: Check{Kind: CheckTCP}, DrainTimeout: time.Hour,
		Notify: func(state string) {
			if state == "STOPPING=1" {
				close(stopping)
			}
		},
	})
	testwait.For(t, "the backend", patience, r.Ready)
	old := must.Get(net.Dial("tcp", r.addr))(t)
	defer old.Close()
	say(t, old, "old")
	stopped := r.beginStop()
	<-stopping
	for range 3 {
		c := must.Get(net.Dial("tcp", r.addr))(t)
		say(t, c, "new")
		_ = c.Close()
	}
	say(t, old, "still here")
	select {
	case <-stopped:
		t.Error("it stopped before the old connection had finished")
	default:
	}
	_ = old.Close()
	<-stopped
}
