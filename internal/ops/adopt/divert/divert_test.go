//go:build faults

package divert

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"
)

// TestMain runs the tests in a network namespace of their own.
func TestMain(m *testing.M) {
	const inside = "HACTL_DIVERT_TEST"
	if os.Getenv(inside) != "" {
		m.Run()
		return
	}
	cmd := exec.Command("unshare", append([]string{"--map-root-user", "--net", "sh", "-ec", `ip link set lo up; exec "$@"`, "sh"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1"), os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "in a user namespace:", err)
		os.Exit(1)
	}
}

type routes = map[netip.AddrPort]netip.AddrPort

func TestOnlyNewConnectionsChangeTheirWay(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "[::1]"} {
		from, to, other := serve(t, host), serve(t, host), serve(t, host)
		must(t, Set(nil))
		old := dial(t, from)
		reaches(t, old, from)
		for range 2 {
			must(t, Set(routes{from: to}))
		}
		diverted := dial(t, from)
		reaches(t, diverted, to)
		reaches(t, old, from)
		reaches(t, dial(t, other), other)

		must(t, Set(nil))
		reaches(t, diverted, to)
		reaches(t, dial(t, from), from)

		must(t, Set(routes{from: to}))
		must(t, Remove())
		reaches(t, dial(t, from), from)
	}
}

func TestOneFamilyIsLiftedBeforeTheOther(t *testing.T) {
	from4, to4, from6, to6 := serve(t, "127.0.0.1"), serve(t, "127.0.0.1"), serve(t, "[::1]"), serve(t, "[::1]")
	must(t, Set(routes{from4: to4, from6: to6}))
	diverted := dial(t, from6)
	reaches(t, diverted, to6)
	must(t, Set(routes{from4: to4}))
	reaches(t, diverted, to6)
	reaches(t, dial(t, from6), from6)
	reaches(t, dial(t, from4), to4)
	must(t, Remove())
	reaches(t, dial(t, from4), from4)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve answers every line with its own address.
func serve(t *testing.T, host string) netip.AddrPort {
	l, err := net.Listen("tcp", host+":0")
	must(t, err)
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
	c, err := net.DialTimeout("tcp", address.String(), time.Minute)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	must(t, c.SetDeadline(time.Now().Add(time.Minute)))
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
