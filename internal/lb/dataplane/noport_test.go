package dataplane

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// insideEnv is set when the test runs again in its own network namespace.
const insideEnv = "HACTL_DATAPLANE_TEST_INSIDE"

// On a machine with a single source port, a second connection to the same backend is
// impossible. It goes to another backend, and the first one is not blamed.
func TestNoSourcePortLeft(t *testing.T) {
	if os.Getenv(insideEnv) == "" {
		cmd := exec.Command("/proc/self/exe", "-test.run=^TestNoSourcePortLeft$", "-test.v")
		cmd.Env = append(os.Environ(), insideEnv+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
			Pdeathsig:   syscall.SIGKILL,
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v (it needs user namespaces):\n%s", err, out)
		}
		return
	}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	a, b := server(t, "a", named("a")), server(t, "b", named("b"))
	r := routerOf(a, b)
	p := start(t, Config{Router: r, Hello: true, ReplayAfter: time.Hour, AnswerTimeout: time.Hour})
	must.Do(t, os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("50001 50001"), 0o644))
	for i, want := range []string{"a", "b"} {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 40001 + i}}
		c := must.Get(d.Dial("tcp", p.addr))(t)
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(patience))
		if got := p.ask(t, c, 1); got != want {
			t.Errorf("connection %d came to %s, want %s", i+1, got, want)
		}
	}
	if broken, silent := a.Streak(); broken+silent > 0 || a.Stats().Failed > 0 || !r.had("a", NoPort) || p.Stats().NoPort != 1 {
		t.Errorf("a is blamed: streak %d and %d, %+v, troubles %v, %+v", broken, silent, a.Stats(), r.troubles, p.Stats())
	}
}
