package probe

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/test/must"
)

const insideEnv = "HACTL_PROBE_TEST_INSIDE"

// TestMain runs the tests as root of a network of their own, which only has the loopback interface.
func TestMain(m *testing.M) {
	if os.Getenv(insideEnv) != "" {
		os.Exit(m.Run())
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), insideEnv+"=1", "PATH="+os.Getenv("PATH")+":/usr/sbin"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if err := cmd.Run(); err != nil {
		fmt.Fprintf(os.Stderr, "%v (the tests need user namespaces, ip and nft)\n", err)
		os.Exit(1)
	}
}

// start returns a client of a new Serve, and a function that ends both.
func start(t *testing.T, ports ...netip.AddrPort) (*Client, func()) {
	t.Helper()
	here, there := net.Pipe()
	var served sync.WaitGroup
	served.Go(func() {
		if err := Serve(context.Background(), there); err != nil {
			t.Error(err)
		}
	})
	end := func() { _ = here.Close(); served.Wait() }
	t.Cleanup(end)
	c := must.Get(Connect(t.Context(), here, ports))(t)
	return c, end
}

func TestARealFirewall(t *testing.T) {
	setup := exec.Command("sh", "-c", "ip link set lo up && nft -f -")
	setup.Stdin = strings.NewReader(`flush ruleset
		table inet filter { chain input { type filter hook input priority 0
			tcp dport 2 drop; tcp dport 3 reject; tcp dport 4 reject with tcp reset; tcp dport 5 reject with icmpx admin-prohibited
			udp dport 2 drop; udp dport 3 reject; udp dport 7 numgen inc mod 4 != 3 drop
			udp sport 1-7 drop
		}; }
	`)
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	addresses := []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.IPv6Loopback()}
	var ports []netip.AddrPort
	for _, a := range addresses {
		for port := range uint16(5) {
			ports = append(ports, netip.AddrPortFrom(a, port+1))
		}
		service := must.Get(net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 6))))(t)
		defer service.Close()
	}
	from, _ := start(t)
	to, end := start(t, ports...)
	var tries sync.WaitGroup
	for _, c := range []struct {
		name, network string
		port          uint16
		to            *Client
		closed        bool
	}{
		{"open", "tcp", 1, to, false},
		{"dropped", "tcp", 2, to, true},
		{"rejected", "tcp", 3, to, true},
		{"reset", "tcp", 4, to, true},
		{"prohibited, as by firewalld", "tcp", 5, to, true},
		{"of a service that is down", "tcp", 6, to, false},
		{"dropped, with an old hactl", "tcp", 2, nil, true},
		{"refused, with an old hactl", "tcp", 3, nil, false},
		{"open in one direction", "udp", 1, to, false},
		{"dropped", "udp", 2, to, true},
		{"rejected", "udp", 3, to, true},
		{"of a service that does not answer", "udp", 6, to, false},
		{"that loses most", "udp", 7, to, false},
		{"with an old hactl", "udp", 2, nil, false},
	} {
		for _, a := range addresses {
			if c.port == 7 && a.Is6() { // they would share the firewall's counter
				continue
			}
			tries.Go(func() {
				why, err := from.Try(t.Context(), c.to, preflight.Flow{Network: c.network, From: a, To: netip.AddrPortFrom(a, c.port)})
				if err != nil || (why != "") != c.closed {
					t.Errorf("%s, a %s port %s: %q, %v", a, c.network, c.name, why, err)
				}
			})
		}
	}
	tries.Wait()

	end()
	if l, err := net.Listen("tcp", ports[0].String()); err != nil {
		t.Errorf("the port is not free afterwards: %v", err)
	} else {
		_ = l.Close()
	}
	if why, err := from.Try(t.Context(), to, preflight.Flow{Network: "udp", From: addresses[0], To: ports[0]}); why != "" || err == nil {
		t.Errorf("a lost connection must be an error, and no closed port: %q, %v", why, err)
	}
}

// The connection stays open, as one does that is lost without a word.
func TestSilenceEndsServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer here.Close()
		go func() {
			for range 3 {
				<-time.After(50 * time.Second)
				_, _ = io.WriteString(here, " \n")
			}
		}()
		began := time.Now()
		if err := Serve(t.Context(), there); err != nil || time.Since(began) != 150*time.Second+time.Minute {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestAnOlderHactlCannotServe(t *testing.T) {
	usage := struct {
		io.ReadCloser
		io.Writer
	}{io.NopCloser(strings.NewReader("flag provided but not defined: -probe\n")), io.Discard}
	if _, err := Connect(t.Context(), usage, nil); err == nil {
		t.Error("no error")
	}
}
