package lb

import (
	"crypto/tls"
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// clientsAt returns n clients, each with a connection to the named backend.
func (r *rig) clientsAt(backend string, n int) (clients []*client) {
	r.tb.Helper()
	for range n {
		c := r.client()
		r.sendTo(c, backend)
		clients = append(clients, c)
	}
	return clients
}

// settle lets the clients ask in a rhythm until the backends a and b have the wanted numbers of connections.
// A connection may be closed from quietBeforeMove after an answer until a third of the rhythm before the next
// request. With this rhythm that is a second, in which the balancer looks at each of its loops.
func (r *rig) settle(clients []*client, wantA, wantB int64) {
	r.tb.Helper()
	const rhythm = 3 * quietBeforeMove
	testwait.For(r.tb, fmt.Sprintf("%d connections at a and %d at b", wantA, wantB), 35*rhythm, func() error {
		for _, c := range clients {
			if _, err := c.name(); err != nil {
				return err
			}
		}
		if a, b := r.backend("a").Connections, r.backend("b").Connections; a != wantA || b != wantB {
			<-time.After(rhythm)
			return fmt.Errorf("they have %d and %d", a, b)
		}
		return nil
	})
}

// By default connections are rebalanced only for API servers, whose clients reconnect by
// themselves.
func TestRebalancingIsForAPIServers(t *testing.T) {
	roots := newCA(t).pool
	for kind, want := range map[CheckKind]float64{"": 0.01, CheckHTTPS: 0.01, CheckTCP: 0, CheckNone: 0} {
		cfg, err := Config{Listeners: files(nil), Source: Static(nil), Check: Check{Kind: kind, Roots: roots}}.withDefaults()
		if err != nil || cfg.Rebalance != want {
			t.Errorf("check %q: rebalance %v, %v; want %v", kind, cfg.Rebalance, err, want)
		}
	}
	if cfg, err := (Config{Listeners: files(nil), Source: Static(nil), Check: Check{Kind: CheckTCP}, Rebalance: 0.02}).withDefaults(); err != nil || cfg.Rebalance != 0.02 {
		t.Errorf("asked for: %v %v", cfg.Rebalance, err)
	}
}

func TestRebalancesAfterReturn(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Rebalance: 1, SlowStart: -1, Check: patient(ca), Zone: "z1", Source: Static([]Backend{ // the zone matters only with local-first
		{Name: "a", Address: s[0].addr, Zone: "z1"}, {Name: "b", Address: s[1].addr},
	})})
	r.untilReady("a", "b")
	s[1].kill()
	r.until("b", "ejected")
	clients := r.clientsAt("a", 8)
	s[1].start()
	r.untilReady("b")
	r.settle(clients, 4, 4)
	eventually(t, "the connections to be counted as moved", func() bool { return r.Status().Moved >= 4 })
}

// With local-first, connections return to the own zone when its backend returns, and stay there
// when one of another zone does.
func TestRebalancingKeepsToTheZone(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Algorithm: "local-first", Zone: "z1", SlowStart: -1, Rebalance: 1, Check: patient(ca), Source: Static([]Backend{
		{Name: "a", Address: s[0].addr, Zone: "z1"}, {Name: "b", Address: s[1].addr, Zone: "z2"},
	})})
	r.untilReady("a", "b")
	s[0].kill()
	r.until("a", "ejected")
	clients := r.clientsAt("b", 6)
	s[0].start()
	r.untilReady("a")
	r.settle(clients, 6, 0)

	s[1].kill()
	r.until("b", "ejected")
	s[1].start()
	r.untilReady("b")
	if owed := r.rebalance(time.Now(), time.Second); owed != 0 || r.Status().Moved != 6 {
		t.Errorf("connections are to leave the own zone: %v are owed, and %d were moved in all", owed, r.Status().Moved)
	}
}

// If connections cannot be closed in one second, because their clients are about to send
// something, they can be closed in the following seconds.
func TestRebalancingMakesUpForWhatItSpared(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Rebalance: 0.01, SlowStart: -1, Check: patient(ca), Source: sourceOf(s[0], s[1])})
	r.untilReady("a", "b")
	s[1].kill()
	r.until("b", "ejected")
	for range 4 { // a connection without its first request would not be closed
		c := must.Get(tls.Dial("tcp", r.addr, &tls.Config{RootCAs: ca.pool(), ServerName: "kubernetes"}))(t)
		defer c.Close()
	}
	if owed := r.rebalance(time.Now(), 2*time.Second); owed != 0 {
		t.Errorf("%v are owed to nobody", owed)
	}
	s[1].start()
	r.untilReady("b")
	for since, want := range map[time.Duration]time.Duration{2 * time.Second: 2 * time.Second, time.Hour: maxRebalanceBacklog} {
		if owed := r.rebalance(time.Now(), since); owed != want {
			t.Errorf("after %v without an end %v are owed, want %v", since, owed, want)
		}
	}
}
