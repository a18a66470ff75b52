package main

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

// terminal is a pseudo terminal with podmaster in the foreground, as when a person types its
// command line in a shell.
type terminal struct {
	*cmd
	ptm *os.File
}

func startTerminal(t *testing.T, args ...string) *terminal {
	t.Helper()
	ptm := must.Get(os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0))(t)
	must.Do(t, unix.IoctlSetPointerInt(int(ptm.Fd()), unix.TIOCSPTLCK, 0))
	n := must.Get(unix.IoctlGetInt(int(ptm.Fd()), unix.TIOCGPTN))(t)
	pts := must.Get(os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0))(t)
	defer pts.Close()
	term := &terminal{cmd: podmasterCmd(args...), ptm: ptm}
	term.Stdin, term.Stdout, term.Stderr = pts, pts, pts
	term.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true, Ctty: 0}
	t.Cleanup(func() { _ = ptm.Close() })
	term.start(t)
	go func() { _, _ = io.Copy(&term.out, ptm) }()
	return term
}

func (t *terminal) types(tb testing.TB, text string) {
	tb.Helper()
	must.Get(t.ptm.WriteString(text))(tb)
}

func TestTerminal(t *testing.T) {
	t.Parallel()
	cluster, etcd := startEtcd(t)
	start := func(t *testing.T, key, script string) *terminal {
		t.Helper()
		return startTerminal(t, etcd, "--key="+key, "--whoami=m1", "--ttl=15s", "--", "sh", "-c", script)
	}
	released := func(t *testing.T, key string) {
		t.Helper()
		if info := waitHolder(t, cluster, key, ""); info.Last != "m1" {
			t.Errorf("not released: %+v", info)
		}
	}
	t.Run("the command reads what is typed", func(t *testing.T) {
		term := start(t, "read", `echo ready; read line; echo "<$line>"; exec sleep 1000`)
		term.expect(t, "ready")
		term.types(t, "hello\n")
		term.expect(t, "<hello>")
		term.types(t, "\x03")
		if code := term.exit(t); code != 130 {
			t.Errorf("Ctrl-C: code %d, want 130", code)
		}
		released(t, "read")
	})
	t.Run("Ctrl-C is the command's to handle", func(t *testing.T) {
		term := start(t, "trap", `trap 'echo caught' INT; echo ready; while :; do sleep 0.1; done`)
		term.expect(t, "ready")
		term.types(t, "\x03")
		term.expect(t, "caught")
		waitHolder(t, cluster, "trap", "m1")
		if code := term.stop(t); code != 0 {
			t.Errorf("SIGTERM: code %d", code)
		}
		released(t, "trap")
	})
	const echo = `sh -c 'echo ready; read line; echo "<$line>"; read line'`
	for name, tc := range map[string]struct{ key, script, shown string }{
		"Ctrl-Z stops no descendant":               {"stop", "trap : TSTP; " + echo + "; exit", "^Z"}, // the command itself handles the signal
		"a command that obeys Ctrl-Z is continued": {"obey", "exec env --default-signal=TSTP " + echo, "Ctrl-C ends it"},
	} {
		t.Run(name, func(t *testing.T) {
			term := start(t, tc.key, tc.script)
			term.expect(t, "ready")
			term.types(t, "\x1a")
			term.expect(t, tc.shown)
			term.types(t, "on\n")
			term.expect(t, "<on>")
			term.types(t, "\x03")
			if code := term.exit(t); code != 130 {
				t.Errorf("code %d", code)
			}
			released(t, tc.key)
		})
	}
	t.Run("a command that is restarted has the terminal again", func(t *testing.T) {
		term := start(t, "again", `echo "ready $$"; read line; echo "<$line>"; exit 1`)
		term.expect(t, "ready")
		term.types(t, "one\n")
		term.expect(t, "<one>")
		term.types(t, "two\n")
		term.expect(t, "<two>")
		if code := term.stop(t); code != 0 {
			t.Errorf("SIGTERM: code %d", code)
		}
	})
	t.Run("Ctrl-C before the term", func(t *testing.T) {
		holder := startCmd(t, etcd, "--key=wait", "--whoami=m2", "--", "sleep", "1000")
		waitHolder(t, cluster, "wait", "m2")
		term := start(t, "wait", "echo never")
		waitCandidate(t, cluster, "wait", "m2", "m1")
		term.types(t, "\x03")
		if code := term.exit(t); code != 0 {
			t.Errorf("code %d", code)
		}
		holder.stop(t)
	})
}
