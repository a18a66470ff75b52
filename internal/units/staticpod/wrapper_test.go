package staticpod

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// The test binary is also the wrapper, the entry, and the program.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) < 2:
	case os.Args[1] == RunArg:
		p, _ := Parse(os.Args)
		fmt.Println(Run(context.Background(), Config{Pod: p}))
		os.Exit(1)
	case os.Args[1] == EnterArg:
		fmt.Println(Enter(os.Args[2:]))
		os.Exit(1)
	case os.Args[1] == "program":
		stop := make(chan os.Signal, 1)
		signal.Notify(stop, syscall.SIGTERM)
		if c, err := net.Dial("unixgram", os.Getenv("NOTIFY_SOCKET")); err == nil {
			fmt.Fprint(c, "MAINPID=1\nREADY=1\n")
		}
		fmt.Println("runs", os.Args[2], os.Getenv("GREETING"))
		<-stop
		fmt.Println("stops")
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// world is a machine whose kubelet is the test.
type world struct {
	*testing.T
	pod Pod
}

func newWorld(t *testing.T) world {
	root, err := os.MkdirTemp("", "pod") //nolint:usetesting // a socket's path must be short
	w := world{T: t}
	must.Do(w.T, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	self := must.Get(os.Executable())(w.T)
	w.pod = Pod{Layout: layout.Layout{Root: root}, Podmaster: self, Name: "work", Image: "pause", Command: []string{self, "program", "$(A)"}}
	must.Do(w.T, os.MkdirAll(Manifests(w.pod.Layout), 0o700))
	return w
}

func (w world) file() string { return manifestFile(w.pod.Layout, w.pod.Name) }

// wrapper starts one. result waits for its end.
func (w world) wrapper(cfg Config) (stop func(), result func() error) {
	ctx, stop := context.WithCancel(w.Context())
	cfg.Pod = w.pod
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, cfg) }()
	return stop, func() error { return <-ended }
}

// command waits for a manifest whose command is not that one, and returns the command.
func (w world) command(not ...string) (argv []string) {
	w.Helper()
	testwait.For(w.T, "a manifest", time.Minute, func() error {
		text, err := os.ReadFile(w.file())
		var pod corev1.Pod
		if err := errors.Join(err, json.Unmarshal(text, &pod)); err != nil {
			return err
		}
		argv = pod.Spec.Containers[0].Command
		for i := range argv {
			argv[i] = strings.NewReplacer("$$", "$", "$(A)", "expanded").Replace(argv[i])
		}
		if slices.Equal(argv, not) {
			return errors.New("it is the same")
		}
		return nil
	})
	return argv
}

type container struct {
	*exec.Cmd
	w   world
	in  io.Closer
	out *bufio.Scanner
}

func (w world) start(argv []string) container {
	c := container{Cmd: exec.CommandContext(w.Context(), w.pod.Podmaster, argv[1:]...), w: w}
	in := must.Get(c.StdinPipe())(w.T)
	out := must.Get(c.StdoutPipe())(w.T)
	c.Stderr, c.in, c.out = c.Stdout, in, bufio.NewScanner(out)
	must.Do(w.T, c.Start())
	w.Cleanup(func() { _ = c.Wait() })
	return c
}

func (c container) says(want string) {
	c.w.Helper()
	line := "nothing"
	for c.out.Scan() {
		// On a slow machine every entry may have to wait.
		if line = c.out.Text(); want == "waiting" || !strings.HasPrefix(line, "waiting") {
			break
		}
	}
	if !strings.HasPrefix(line, want) {
		c.w.Fatalf("the container says %q, want %q", line, want)
	}
}

func (c container) awaitEnd() {
	c.w.Helper()
	testwait.For(c.w.T, "the program's end", time.Minute, func() error {
		if stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.Process.Pid)); !strings.Contains(string(stat), ") Z ") {
			return errors.New(string(stat))
		}
		return nil
	})
}

func TestTheWaitForTheKubeletIsNotTheProgramsStartTime(t *testing.T) {
	w := newWorld(t)
	notified := make(chan string, 10)
	stop, result := w.wrapper(Config{Notify: func(s string) { notified <- s }})
	c := w.start(w.command())
	c.says("runs")
	stop()
	must.Do(w.T, errors.Join(c.in.Close(), result()))
	for len(notified) > 0 {
		if strings.Contains(<-notified, "EXTEND_TIMEOUT_USEC=90000000") {
			return
		}
	}
	t.Error("systemd was not asked for more time")
}

// An edited manifest can make a container's program that.
func TestTheFirstProcessOfANamespaceIsRefused(t *testing.T) {
	if err := enter(1, nil); !strings.Contains(err.Error(), "shareProcessNamespace") {
		t.Errorf("it would ignore the pipe's SIGKILL: %v", err)
	}
}

func TestStopWaitsForTheProgram(t *testing.T) {
	w := newWorld(t)
	notified := make(chan string, 10)
	stop, result := w.wrapper(Config{Env: []string{"GREETING=hello"}, Notify: func(s string) { notified <- s }})
	c := w.start(w.command())
	c.says("runs $(A) hello")
	for s := ""; s != "READY=1"; {
		if s = <-notified; strings.Contains(s, "MAINPID") {
			t.Fatalf("%q was passed on", s)
		}
	}
	stop()
	c.says("stops")
	must.Do(w.T, Sweep(w.pod.Layout, "work"))
	if _, err := os.Stat(w.file()); err != nil {
		t.Errorf("the kubelet would signal the program, too: %v", err)
	}
	if pid, _ := Process(w.pod.Layout, "work"); pid != c.Process.Pid {
		t.Errorf("process %d, want %d", pid, c.Process.Pid)
	}
	must.Do(w.T, errors.Join(c.in.Close(), c.Wait(), result()))
	if _, err := os.Stat(w.file()); err == nil {
		t.Error("the manifest stays")
	}
}

func TestTheProgramDiesWithItsWrapper(t *testing.T) {
	w := newWorld(t)
	wrapper := w.start(w.pod.Wrapper())
	argv := w.command()
	c := w.start(argv)
	c.says("runs")
	must.Do(w.T, errors.Join(c.Process.Signal(syscall.SIGSTOP), wrapper.Process.Kill()))
	_ = wrapper.Wait()
	c.awaitEnd()
	if pid, wanted := Process(w.pod.Layout, "work"); pid != 0 || wanted {
		t.Errorf("the record of a dead wrapper counts: %d", pid)
	}
	w.start(argv).says("waiting") // as after a power cut
	must.Do(w.T, Sweep(w.pod.Layout, "work"))
	if _, err := os.Stat(w.file()); err == nil {
		t.Error("the manifest stays")
	}
}

func TestAWrapperThatEndsBeforeTheProgramStarts(t *testing.T) {
	var pipe [2]int
	must.Do(t, errors.Join(syscall.Pipe(pipe[:]), syscall.Close(pipe[1])))
	defer syscall.Close(pipe[0])
	if dieWith(pipe[0]) == nil {
		t.Error("the program would start, and never be killed")
	}
}

func TestOnlyOneContainerOfTheManifestRuns(t *testing.T) {
	w := newWorld(t)
	w.wrapper(Config{})
	argv := w.command()
	edited, earlier := slices.Clone(argv), slices.Clone(argv)
	edited[len(argv)-1], earlier[3] = "edited", "ticket-other"
	w.start(edited).says("waiting")
	w.start(earlier).says("waiting")
	w.start(argv).says("runs")
	w.start(argv).says("waiting")
}

func TestTheManifestIsRepaired(t *testing.T) {
	w := newWorld(t)
	w.wrapper(Config{})
	argv := w.command()
	for _, harm := range []func() error{
		func() error { return os.Remove(w.file()) },
		func() error { return os.WriteFile(w.file(), []byte("edited"), 0o600) },
	} {
		must.Do(w.T, harm())
		if again := w.command(); !slices.Equal(again, argv) {
			t.Errorf("%q, want %q", again, argv)
		}
	}
}

func TestACrashKeepsThePodUnlessTheKubeletPauses(t *testing.T) {
	w := newWorld(t)
	var argv []string
	for range 2 {
		_, result := w.wrapper(Config{ReplaceAfter: time.Hour, RenameAfter: time.Hour})
		if argv == nil {
			argv = w.command()
		}
		c := w.start(argv)
		c.says("runs")
		must.Do(w.T, c.Process.Kill())
		if err := result(); !errors.Is(err, ErrEnded) {
			t.Fatal(err)
		}
	}
	w.wrapper(Config{ReplaceAfter: time.Millisecond, RenameAfter: time.Hour})
	w.start(w.command(argv...)).says("runs")
}

func TestAPodThatDoesNotStartGetsAnotherName(t *testing.T) {
	w := newWorld(t)
	w.wrapper(Config{RenameAfter: time.Millisecond})
	testwait.For(t, "another name", time.Minute, func() error {
		if text, _ := os.ReadFile(w.file()); !strings.Contains(string(text), `"name": "work-`) {
			return errors.New(string(text))
		}
		return nil
	})
	w.start(w.command()).says("runs")
}

func TestTry(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Try(ctx, w.pod); !errors.Is(err, context.Canceled) {
		t.Errorf("without a kubelet: %v", err)
	}
	for program, want := range map[string]string{"/bin/true": "<nil>", "/etc/passwd": "permission denied"} {
		w.pod.Command = []string{program}
		result := make(chan error)
		go func() { result <- Try(t.Context(), w.pod) }()
		w.start(w.command())
		if err := <-result; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", program, err, want)
		}
		if _, err := os.Stat(w.file()); err == nil {
			t.Fatal("the manifest stays")
		}
	}
}
