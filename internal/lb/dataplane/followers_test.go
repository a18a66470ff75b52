package dataplane

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

const testGreeting = "GET /follow\r\n"

func withFollowers(t *testing.T, cfg Config) *plane {
	cfg.Router, cfg.Hello, cfg.Greeting, cfg.Loops = routerOf(server(t, "a", echo)), true, testGreeting, 1
	return start(t, cfg)
}

func (p *plane) say(t *testing.T, words string) *net.TCPConn {
	t.Helper()
	c := p.dial(t)
	must.Get(io.WriteString(c, words))(t)
	return c
}

// follower returns the engine's only follower, once the engine knows it.
func (p *plane) follower(t *testing.T) *net.TCPConn {
	t.Helper()
	c := p.say(t, testGreeting)
	eventually(t, "a follower", func() bool {
		return inLoop(p.loops[0], func(l *loop) bool { return l.followers.head != nil && l.followers.head == l.followers.tail })
	})
	return c
}

func TestOnlyFollowersAreTold(t *testing.T) {
	p := withFollowers(t, Config{})
	follower := p.follower(t)
	var others []*net.TCPConn
	for _, words := range []string{testGreeting[:5], testGreeting + "x", "x" + testGreeting, string(testHello)} {
		c := p.say(t, words)
		if got := read(t, c, len(words)); got != words {
			t.Errorf("%q was not forwarded: %q", words, got)
		}
		others = append(others, c)
	}
	p.NotifyFollowers("news")
	if got, err := io.ReadAll(follower); string(got) != "news" || err != nil {
		t.Errorf("the follower got %q, %v", got, err)
	}
	for _, c := range others {
		_ = c.CloseWrite()
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
			t.Errorf("a client got %q, %v", got, err)
		}
	}
}

func TestFollowersHoldNothingUp(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *plane, *net.TCPConn){
		"it leaves":    func(_ *testing.T, _ *plane, c *net.TCPConn) { _ = c.CloseWrite() },
		"it says more": func(_ *testing.T, _ *plane, c *net.TCPConn) { _, _ = c.Write(testHello) },
		"the balancer stops": func(t *testing.T, p *plane, _ *net.TCPConn) {
			if left := p.CloseOlder(time.Now(), 0); left != 0 {
				t.Errorf("it waits for %d connections", left)
			}
			p.StopAccepting()
		},
		"a client needs its place": func(t *testing.T, p *plane, _ *net.TCPConn) {
			c := p.dial(t)
			p.ask(t, c, len(testHello))
			_ = c.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := withFollowers(t, Config{MaxConns: 1})
			c := p.follower(t)
			end(t, p, c)
			_ = ended(t, c) // with or without a reset
			eventually(t, "no connection", func() bool { return p.Open() == 0 })
		})
	}
}

func TestNobodyFollowsABalancerThatStops(t *testing.T) {
	p := withFollowers(t, Config{HelloTimeout: time.Hour})
	c := p.dial(t)
	eventually(t, "its connection", func() bool { return p.Open() == 1 })
	p.StopAccepting()
	_, _ = io.WriteString(c, testGreeting)
	wantEOF(t, c)
}
