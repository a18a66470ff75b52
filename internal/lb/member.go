package lb

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

// member is one backend at one address. It exists while the backend is in the list, and then
// until its last connection has ended. Balancer.mu guards it.
type member struct {
	backend Backend // its address has no host name
	host    string  // the address in the list, if it has a host name
	listed  string  // the backend's name in the list
	target  *dataplane.Target
	prober  *probe.Prober
	stop    context.CancelFunc // ends it

	health      pool.Health
	startup     pool.Startup
	admitted    bool      // a probe has succeeded, so it admits the checks
	drained     bool      // by an operator
	drainedAt   time.Time // when drained last changed
	removed     time.Time // when it left the list; zero: it is in the list
	returned    time.Time // when it last became ready again
	last        probe.Result
	lastAt      time.Time
	failures    int       // bad answers in a row
	good        time.Time // when a probe last succeeded
	gone        bool      // nobody listened there, and no probe has succeeded since
	stopping    bool      // its process has said that it shuts down
	silentSince time.Time // when the first of the latest unanswered probes was sent; zero: the last one was answered
	stuckSince  time.Time // the same for probes that found that its etcd does not answer
	hangs       bool      // its connections are to be reset; see hang.go
	early       bool      // they were before Check.Timeout, and no probe has ended since
	wasCut      bool      // they were although its machine responded, and no probe has succeeded since; see overload.go

	path          probe.Path
	loss          pool.Loss
	unreachableAt time.Time // see noteUnreachable
	distressAt    time.Time // when its master last said that it is cut off
	shunned       string    // why it is not used although it may be ready; see network.go
	shunnedAt     time.Time

	sighted    bool   // it has answered, so generation is known
	generation string // of its cluster; see generation.go
	foreign    bool   // that is not the balancer's

	distrustedAt    time.Time     // since when it is distrusted; zero: it is not
	distrustedUntil time.Time     // it gets no new connections until then, even if its probes succeed
	distrust        time.Duration // how long it was distrusted last
}

func newTarget(b Backend) (*dataplane.Target, error) {
	if path, ok := strings.CutPrefix(b.Address, "unix:"); ok {
		return dataplane.NewUnixTarget(b.Name, path)
	}
	ap, err := netip.ParseAddrPort(b.Address)
	if err != nil {
		return nil, fmt.Errorf("backend %s: %w", b.Name, err)
	}
	return dataplane.NewTarget(b.Name, ap)
}

// checking returns where and how m is asked.
func (b *Balancer) checking(m *member) probe.HTTPSConfig {
	network, address := "tcp", m.backend.Address
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		network, address = "unix", path
	}
	k := b.cfg.Check
	return probe.HTTPSConfig{
		Network: network, Address: address, Path: k.Path, Name: k.Name, Roots: k.Roots, Certificate: k.Certificate, Token: k.Token,
		Over: &m.path,
	}
}

// probing returns how m is probed.
func (b *Balancer) probing(m *member) probe.Config {
	k := b.cfg.Check
	cfg := probe.Config{
		Every: k.Every, Timeout: k.Timeout, Since: b.started,
		Report: func(r probe.Result) { b.observed(m, r) },
		Serves: func(r probe.Result) bool { return b.stillServes(m, r, time.Now()) },
	}
	https := b.checking(m)
	switch k.Kind {
	case CheckHTTPS:
		https.Ended = func() { m.prober.Kick() } // the next process may listen before the next probe
		https.Starting = func() bool {
			b.mu.Lock()
			defer b.mu.Unlock()
			return b.starts(m, time.Now())
		}
		cfg.Check, cfg.Close = probe.HTTPS(https)
		cfg.Alive = probe.Alive(https)
		cfg.Hangs = func(silent time.Duration) bool { return b.unanswered(m, silent) }
	case CheckTCP:
		cfg.Check = probe.TCP(https.Network, https.Address)
	default:
		cfg.Check = probe.None()
	}
	return cfg
}

// usable reports whether m should get new connections.
func (m *member) usable(now time.Time) bool {
	return m.health.State == pool.Ready && !m.drained && !m.foreign && m.removed.IsZero() && !now.Before(m.distrustedUntil) && m.shunned == ""
}

// fails reports whether connections to m fail one after the other. Those that get no answer
// count only if m has sent nothing on any connection within quiet. Otherwise it is overloaded,
// and so would be the others if they got its share.
func (m *member) fails(now time.Time, quiet time.Duration) bool {
	broken, silent := m.target.Streak()
	mute := silent >= distrustStreak && now.Sub(m.target.Heard()) > quiet
	return broken >= distrustStreak || mute
}

// ramp returns the share of its weight that a returned backend has now.
func (m *member) ramp(now time.Time, over time.Duration) float64 {
	if over <= 0 || m.returned.IsZero() {
		return 1
	}
	return min(1, max(0.1, float64(now.Sub(m.returned))/float64(over)))
}

// is reports whether an operator's name means m. It may be m's name or address, or the name or
// address in the list, which several members may share.
func (m *member) is(name string) bool {
	return name != "" && slices.Contains([]string{m.backend.Name, m.backend.Address, m.host, m.listed}, name)
}

// hostName returns the host name whose address m has, or "".
func (m *member) hostName() string {
	host, _, _ := net.SplitHostPort(m.host)
	return host
}

// key identifies m. Unlike its name, it does not depend on how many addresses the host name
// has.
func (m *member) key() string { return m.listed + " " + m.backend.Address }

const (
	minDistrust    = 5 * time.Second
	maxDistrust    = time.Minute
	distrustStreak = 3
	// stuckTimeout is how long a backend whose etcd does not answer keeps its connections. On a busy
	// machine, an API server needs more than a second until it uses another member instead of one
	// that was killed, and the requests that wait for that succeed.
	stuckTimeout = 2 * time.Second
	// steadyAfter is how long a backend must have been ready to be a reason to reset connections of
	// others.
	steadyAfter = time.Second
	slowAfter   = 30 * time.Second // after this time an ejected backend is probed less often
	slowFactor  = 4
)
