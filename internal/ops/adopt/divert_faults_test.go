//go:build faults && linux

package adopt

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// inOwnNetwork reports whether the test runs in a network namespace of its own. If not, it runs the test in a
// new one for each of the shell commands, which prepare it.
func inOwnNetwork(t *testing.T, setUps ...string) bool {
	const inside = "HACTL_ADOPT_TEST_NETWORK"
	if os.Getenv(inside) != "" {
		return true
	}
	for _, setUp := range setUps {
		cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--net", "sh", "-ec",
			"ip link set lo up; ip address add 192.0.2.1/32 dev lo; "+setUp+`; exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inside+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", setUp, err, out)
		}
	}
	return false
}

type routes = map[netip.AddrPort]netip.AddrPort

func TestOnlyNewConnectionsChangeTheirWay(t *testing.T) {
	if !inOwnNetwork(t, "true") {
		return
	}
	for _, host := range []string{"127.0.0.1", "[::1]"} {
		from, to, other := serve(t, host), serve(t, host), serve(t, host)
		must.Do(t, divert(nil))
		old := dial(t, from)
		reaches(t, old, from)
		for range 2 {
			must.Do(t, divert(routes{from: to}))
		}
		diverted := dial(t, from)
		reaches(t, diverted, to)
		reaches(t, old, from)
		reaches(t, dial(t, other), other)

		must.Do(t, divert(nil))
		reaches(t, diverted, to)
		reaches(t, dial(t, from), from)

		must.Do(t, divert(routes{from: to}))
		must.Do(t, undivert())
		reaches(t, dial(t, from), from)
	}
}

func TestOneFamilyIsLiftedBeforeTheOther(t *testing.T) {
	if !inOwnNetwork(t, "true") {
		return
	}
	from4, to4, from6, to6 := serve(t, "127.0.0.1"), serve(t, "127.0.0.1"), serve(t, "[::1]"), serve(t, "[::1]")
	must.Do(t, divert(routes{from4: to4, from6: to6}))
	diverted := dial(t, from6)
	reaches(t, diverted, to6)
	must.Do(t, divert(routes{from4: to4}))
	reaches(t, diverted, to6)
	reaches(t, dial(t, from6), from6)
	reaches(t, dial(t, from4), to4)
	must.Do(t, undivert())
	reaches(t, dial(t, from4), from4)
}

// serve answers every line with its own address.
func serve(t *testing.T, host string) netip.AddrPort {
	l, err := net.Listen("tcp", host+":0")
	must.Do(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				for lines := bufio.NewScanner(c); lines.Scan(); {
					fmt.Fprintln(c, l.Addr())
				}
			}()
		}
	}()
	return netip.MustParseAddrPort(l.Addr().String())
}

func dial(t *testing.T, address netip.AddrPort) net.Conn {
	t.Helper()
	c := must.Get(net.DialTimeout("tcp", address.String(), time.Minute))(t)
	t.Cleanup(func() { c.Close() })
	must.Do(t, c.SetDeadline(time.Now().Add(time.Minute)))
	return c
}

func reaches(t *testing.T, c net.Conn, server netip.AddrPort) {
	t.Helper()
	var got string
	fmt.Fprintln(c)
	if _, err := fmt.Fscanln(c, &got); got != server.String() {
		t.Errorf("a connection to %s reaches %q (%v), want %s", c.RemoteAddr(), got, err, server)
	}
}
