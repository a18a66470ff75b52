package dataplane

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// A client that reconnected before the address goes would get no second reset.
func TestAResetClientDoesNotReturn(t *testing.T) {
	ln, target := listenTCP(t), server(t, "a", echo)
	e := must.Get(New(Config{
		Router: routerOf(target), Home: func() *Target { return target }, Virtual: []netip.AddrPort{ln.Addr().(*net.TCPAddr).AddrPort()},
	}))(t)
	p := &plane{e, handTo(t, e, ln), runUntilEnd(t, e)}
	c := p.dial(t)
	must.Get(c.Write([]byte{1}))(t)
	must.Get(c.Read(make([]byte, 1)))(t)
	admit := must.Get(e.ignoreVirtual())(t) // a planned move, which fails
	if n := must.Get(e.ResetVirtual(time.Hour))(t); n != 1 {
		t.Errorf("%d connections were reset", n)
	}
	admit()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client reads: %v", err)
	}
	if again, err := net.DialTimeout("tcp", p.addr, 100*time.Millisecond); err == nil {
		t.Error("the client has reconnected", again.Close())
	}
}

func TestBetweenRequests(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		answered      bool
		quiet, passed time.Duration
		want          bool
	}{
		{true, time.Minute, 0, true},
		{true, 6 * ms, 0, false}, // a longer pause may come
		{true, 6 * ms, time.Second, true},
		{true, 45 * ms, time.Second, false}, // the next request is near
		{true, 0, time.Second, false},
		{false, time.Second, time.Second, false},
		{false, time.Minute, 0, true}, // a watch, or the client has only acknowledged something
	} {
		if got := betweenRequests(c.answered, c.quiet, c.passed); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestASlowHomeGetsOnlyItsShare(t *testing.T) {
	home, other := server(t, "home", echo), server(t, "other", echo)
	l := &loop{eng: &Engine{cfg: Config{Router: routerOf(other), Home: func() *Target { return home }}}}
	quick := l.pick(&conn{virtual: true})
	home.slowUntil(time.Now().Add(time.Hour))
	if slow := l.pick(&conn{virtual: true}); quick != home || slow != other {
		t.Errorf("a connection goes to %s, and to %s while the home is slow", quick.Name, slow.Name)
	}
}
