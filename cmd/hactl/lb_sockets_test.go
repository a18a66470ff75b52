package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// systemdSocket returns a socket like that of a socket unit, and its address.
func systemdSocket(t *testing.T) (*os.File, string) {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer ln.Close()
	f := must.Get(ln.(*net.TCPListener).File())(t)
	t.Cleanup(func() { _ = f.Close() })
	return f, ln.Addr().String()
}

// withSockets runs a balancer like systemd, with the sockets of a unit, until it serves, and
// returns its log.
func withSockets(t *testing.T, dir string, sockets []*os.File, args ...string) string {
	t.Helper()
	log := must.Get(os.Create(filepath.Join(dir, "log")))(t)
	defer log.Close()
	// LISTEN_PID must be the process's own pid, which exec keeps.
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", `LISTEN_PID=$$ exec hactl "$@"`, "sh", "lb", "run", "--root", dir, "--check", "tcp"}, args...)...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("LISTEN_FDS=%d", len(sockets)))
	cmd.ExtraFiles = sockets
	cmd.Stdout, cmd.Stderr = log, log
	must.Do(t, cmd.Start())
	said := func() string { data, _ := os.ReadFile(log.Name()); return string(data) }
	testwait.For(t, "the balancer to serve", 20*time.Second, func() error {
		if s := said(); !strings.Contains(s, "load balancer serves") {
			return errors.New(s)
		}
		return nil
	})
	must.Do(t, cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, said())
	}
	return said()
}

// If a socket unit and the service have different addresses, this is reported, because systemd
// keeps the socket open and clients there would wait forever. Addresses that both have are
// served.
func TestLBReportsUnusedSockets(t *testing.T) {
	named, front := systemdSocket(t)
	metrics, probes := systemdSocket(t)
	other, unserved := systemdSocket(t)
	said := withSockets(t, t.TempDir(), []*os.File{named, metrics, other}, "--listen", front, "--listen-metrics", probes, "--backend", "127.0.0.1:1")
	var warned []string
	for line := range strings.Lines(said) {
		if strings.Contains(line, "not served") {
			warned = append(warned, line)
		}
	}
	if len(warned) != 1 || !strings.Contains(warned[0], unserved) || !strings.Contains(warned[0], "ListenStream=") || !strings.Contains(warned[0], "systemd") {
		t.Errorf("want one warning of %s:\n%s", unserved, said)
	}
}

// A master's balancer answers at the address that moves among the masters, where systemd
// listens for it, although another machine has the address now. Without that socket it serves
// all the same.
func TestLBServesAnAddressThatMoves(t *testing.T) {
	const moves = "192.0.2.10:6443"
	dir, own := t.TempDir(), etcdtest.Address(t)
	file := "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: test\nmasters: [{name: m1, address: " + own + "}]\nfrontDoor: {host: 192.0.2.10, virtual: true}\n"
	must.WriteFile(t, filepath.Join(dir, "etc", "hactl", "cluster.yaml"), file)
	free := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error { // FreeBind= of the socket unit
		var err error
		return errors.Join(c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) }), err)
	}}
	ln := must.Get(free.Listen(t.Context(), "tcp", moves))(t)
	defer ln.Close()
	socket := must.Get(ln.(*net.TCPListener).File())(t)
	defer socket.Close()
	for _, c := range []struct {
		sockets []*os.File
		want    string
	}{{[]*os.File{socket}, `listen="` + own + ":6443, " + moves + `"`}, {nil, "hactl bootstrap"}} {
		if said := withSockets(t, dir, c.sockets, "--from-masters", "--name", "m1"); !strings.Contains(said, c.want) {
			t.Errorf("no %s in\n%s", c.want, said)
		}
	}
}
