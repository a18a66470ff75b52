package listen

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestListenTakesInheritedSocket(t *testing.T) {
	f := listener(t, "127.0.0.1:0")
	addr := addressOf(t, f)
	other := listener(t, "127.0.0.1:0")
	unasked := addressOf(t, other)
	files, unused, err := Open(t.Context(), []string{addr}, []*os.File{other, f})
	if err != nil || len(files) != 1 || files[0] != f {
		t.Fatalf("got %v %v, want the inherited one", files, err)
	}
	defer f.Close()
	if !slices.Equal(unused, []string{unasked}) {
		t.Errorf("unused are %q, want %s", unused, unasked)
	}
	if _, err := net.Dial("tcp", unasked); err == nil {
		t.Error("the one that nobody asked for still listens")
	}
	if _, _, err := Open(t.Context(), []string{addr}, nil); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("a second one on the same address: %v", err)
	}
	for _, bad := range []string{"nonsense", "1.2.3.4", "unix:relative", "256.0.0.1:99999", "localhost:6443", ":https", "127.0.0.1:70000"} {
		if _, _, err := Open(t.Context(), []string{bad}, nil); err == nil {
			t.Errorf("%s: no error", bad)
		}
	}
}

// However an address is written, a successor finds the socket that its predecessor or systemd
// has bound for it.
func TestEveryFormOfAddressIsInherited(t *testing.T) {
	for _, tc := range []struct{ before, after, bound string }{
		{"0.0.0.0:PORT", "0.0.0.0:PORT", "0.0.0.0:PORT"},
		{":PORT", ":PORT", "[::]:PORT"},
		{"*:PORT", ":PORT", "[::]:PORT"},
		{"[::]:PORT", "[::]:PORT", "[::]:PORT"},
		{"127.0.0.1:PORT", "127.0.0.1:PORT", "127.0.0.1:PORT"},
		{"[::1]:PORT", "[::1]:PORT", "[::1]:PORT"},
		{"[::ffff:127.0.0.1]:PORT", "127.0.0.1:PORT", "127.0.0.1:PORT"},
		{":PORT", "0.0.0.0:PORT", "[::]:PORT"}, // a socket unit with ListenStream=PORT; an older version
		{"0.0.0.0:PORT", ":PORT", "0.0.0.0:PORT"},
	} {
		t.Run(tc.before+" then "+tc.after, func(t *testing.T) {
			f := listener(t, strings.ReplaceAll(tc.before, "PORT", "0"))
			defer f.Close()
			bound := addressOf(t, f)
			_, port, _ := net.SplitHostPort(bound)
			with := func(s string) string { return strings.ReplaceAll(s, "PORT", port) }
			if bound != with(tc.bound) {
				t.Errorf("bound to %s, want %s", bound, with(tc.bound))
			}
			files, unused, err := Open(t.Context(), []string{with(tc.after)}, []*os.File{f})
			if len(unused) != 0 {
				t.Errorf("unused: %q", unused)
			}
			if err != nil || len(files) != 1 || files[0] != f {
				t.Errorf("got %v %v, want the inherited one", files, err)
			}
		})
	}
}

// A socket that is only IPv6 (BindIPv6Only=ipv6-only in the socket unit) does not serve IPv4.
// If that is wanted, too, there is a second socket.
func TestIPv6AloneIsNotBoth(t *testing.T) {
	for _, tc := range []struct {
		listen   string
		v4too    bool // there is also an IPv4 socket to inherit
		families string
		unused   int
	}{
		{listen: "[::]:PORT", families: "6"},
		{listen: "[::]:PORT", v4too: true, families: "6", unused: 1},
		{listen: "[::]:PORT 0.0.0.0:PORT", families: "64"},
		{listen: "[::]:PORT 0.0.0.0:PORT", v4too: true, families: "64"},
		{listen: "0.0.0.0:PORT", families: "4", unused: 1},
		{listen: "0.0.0.0:PORT", v4too: true, families: "4", unused: 1},
		{listen: ":PORT", families: "64"},
		{listen: ":PORT", v4too: true, families: "64"},
		{listen: ":PORT 0.0.0.0:PORT", families: "64"},
		{listen: ":PORT 0.0.0.0:PORT", v4too: true, families: "64"},
	} {
		t.Run(fmt.Sprintf("%s v4=%v", tc.listen, tc.v4too), func(t *testing.T) {
			six, port := ipv6Alone(t)
			inherited := []*os.File{six}
			if tc.v4too {
				inherited = []*os.File{listener(t, "0.0.0.0:"+port), six}
			}
			files, unused, err := Open(t.Context(), strings.Fields(strings.ReplaceAll(tc.listen, "PORT", port)), inherited)
			if err != nil || len(unused) != tc.unused {
				t.Errorf("unused %q, %v", unused, err)
			}
			families := ""
			for _, f := range files {
				own, err := AddressesOf([]*os.File{f})
				switch {
				case err != nil:
					t.Error(err)
				case own.Has("127.0.0.1:"+port) && own.Has("[::1]:"+port):
					families += "both"
				case own.Has("127.0.0.1:" + port):
					families += "4"
				case own.Has("[::1]:" + port):
					families += "6"
				}
				if is := addressOf(t, f); is == "[::]:"+port && f != six {
					t.Errorf("%s is not the inherited one", is)
				}
				_ = f.Close()
			}
			if families != tc.families {
				t.Errorf("sockets of IP versions %s, want %s", families, tc.families)
			}
		})
	}
}

// ipv6Alone returns a socket on [::] without IPv4, and its port, which is free in IPv4.
func ipv6Alone(t *testing.T) (*os.File, string) {
	t.Helper()
	port := reservePort(t)
	lc := net.ListenConfig{}
	lc.SetMultipathTCP(false)
	ln := must.Get(lc.Listen(t.Context(), "tcp6", "[::]:"+port))(t)
	defer ln.Close()
	f := must.Get(ln.(*net.TCPListener).File())(t)
	return f, port
}

// reservePort returns a port of both IP versions that the kernel gives to nobody else until the test ends.
// The socket that holds it does not listen, so listeners with SO_REUSEADDR can still ask for it.
func reservePort(t *testing.T) string {
	t.Helper()
	fd := must.Get(syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0))(t)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	must.Do(t, errors.Join(
		syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 0),
		syscall.Bind(fd, &syscall.SockaddrInet6{}),
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
	))
	at, err := syscall.Getsockname(fd)
	six, ok := at.(*syscall.SockaddrInet6)
	if !ok {
		t.Fatalf("bound to %v: %v", at, err)
	}
	return strconv.Itoa(six.Port)
}

func TestTakeInherited(t *testing.T) {
	front, metrics := listener(t, "127.0.0.1:0"), listener(t, "127.0.0.1:0")
	defer front.Close()
	defer metrics.Close()
	addr := addressOf(t, metrics)
	taken, rest, err := Take(addr, []*os.File{metrics, front})
	if err != nil || taken != metrics || len(rest) != 1 || rest[0] != front {
		t.Errorf("got %v, %v, %v", taken, rest, err)
	}
	// An address that is new with the upgrade does not get the socket of another one.
	taken, rest, err = Take("127.0.0.1:1", []*os.File{front})
	if err != nil || taken != nil || len(rest) != 1 {
		t.Errorf("got %v, %v, %v", taken, rest, err)
	}
	if _, _, err := Take("nonsense", nil); err == nil {
		t.Error("no error")
	}
}

func TestListenUnix(t *testing.T) {
	path := "unix:" + t.TempDir() + "/s"
	first := listener(t, path)
	if _, _, err := Open(t.Context(), []string{path}, nil); err == nil || !strings.Contains(err.Error(), "another process serves there") {
		t.Errorf("a live socket: %v", err)
	}
	_ = first.Close() // the socket's file remains, as after a crash
	second := listener(t, path)
	_ = second.Close()
}

func listener(tb testing.TB, addr string) *os.File {
	tb.Helper()
	files, _, err := Open(tb.Context(), []string{addr}, nil)
	must.Do(tb, err)
	return files[0]
}

func addressOf(tb testing.TB, f *os.File) string {
	tb.Helper()
	at := must.Get(boundTo(f))(tb)
	return at.address
}

// IPv4Only names the addresses that want IPv6 and have a socket without it.
func TestIPv4OnlyIsReported(t *testing.T) {
	four := listener(t, "0.0.0.0:0")
	defer four.Close()
	_, port, _ := net.SplitHostPort(addressOf(t, four))
	six, sixPort := ipv6Alone(t)
	defer six.Close()
	for _, tc := range []struct {
		listen string
		file   *os.File
		told   bool
	}{
		{":" + port, four, true},
		{"[::]:" + port, four, true},
		{"0.0.0.0:" + port, four, false},
		{"127.0.0.1:" + port, four, false},
		{"unix:/x", four, false},
		{"[::]:" + sixPort, six, false},
	} {
		if got := IPv4Only([]string{tc.listen}, []*os.File{tc.file}); (len(got) == 1) != tc.told {
			t.Errorf("%s: %q", tc.listen, got)
		}
	}
}
