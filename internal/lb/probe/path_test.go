package probe

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// drop makes the kernel drop all packets that arrive for c, or stop that.
func drop(t *testing.T, c net.Conn, all bool) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	must.Do(t, err)
	filter := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 20}
	if all {
		filter.K = 0
	}
	cerr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &filter})
	})
	must.Do(t, errors.Join(cerr, err))
}

func TestLostPacketsAreReported(t *testing.T) {
	_, cfg := tlsServer(t, func(http.ResponseWriter, *http.Request) {})
	cfg = cfg.withDefaults()
	transport := cfg.transport()
	defer transport.CloseIdleConnections()
	conns, dial := make(chan net.Conn, 3), transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		conns <- c
		return c, err
	}
	transport.MaxConnsPerHost = 1
	get := func() Result { return cfg.get(t.Context(), transport, "/") }
	if r := get(); r.Answer != pool.OK || cfg.Over.Unreachable(time.Now().Add(time.Hour)) != 0 {
		t.Fatalf("%+v, or it is unreachable", r)
	}
	conn := <-conns
	before := tcpInfo(conn).Total_retrans
	drop(t, conn, true)
	late := make(chan Result)
	go func() { late <- get() }()
	testwait.Until(t, "a retransmission", 20*time.Second, func() bool { return tcpInfo(conn).Total_retrans != before })
	drop(t, conn, false)
	if r := <-late; r.Answer != pool.OK || !r.Lost {
		t.Errorf("with a loss: %+v", r)
	}
	if r := get(); r.Answer != pool.OK || r.Lost {
		t.Errorf("after it: %+v", r)
	}
}

func TestAMachineThatRefusesIsReachable(t *testing.T) {
	var p Path
	if _, err := p.dial(t.Context(), dialer(), "tcp", "127.0.0.1:1"); err == nil || p.Unreachable(time.Now().Add(time.Hour)) != 0 {
		t.Errorf("%v, or it is unreachable", err)
	}
}
