package lb

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/pool"
)

// Only an API server can end a connection without a race, by HTTP/2's GOAWAY, and it does so only when it
// stops. So connections to the virtual IP go to this machine's own, which stops when the machine does
// (but see noteHome).

// WhyStopping is Status.Why of a balancer that was told to stop.
const WhyStopping = "stopping"

const (
	// stopLag is how much later than hactl-vip the API server may be told to stop.
	stopLag = 200 * time.Millisecond
	// maxGoawayWait limits the wait for it. New clients wait meanwhile, and client-go gives up after 30 s.
	maxGoawayWait = 10 * time.Second
	// lastStreams is how long connections are awaited after its GOAWAY. Logs and shells never end.
	lastStreams = 2 * time.Second

	// minUnreachable is how long a machine must not have acknowledged a probe: TCP has repeated it by then.
	minUnreachable = 250 * time.Millisecond

	// vacateAnswer is how long a balancer may take to begin. One that hangs must not keep the addresses.
	vacateAnswer  = time.Second
	maxVacateTime = maxGoawayWait + dataplane.MaxVacateTime + time.Second
	// vacateHold limits how long new clients are held back, in case the caller hangs.
	vacateHold = maxVacateTime + 5*time.Second
	// abandonHold is how long new clients are ignored after a reset. The addresses are gone much sooner.
	abandonHold = 500 * time.Millisecond
	// lasting is the age from which a connection may carry a watch. A single request has mostly ended by then.
	lasting = 200 * time.Millisecond
)

// goawayState is what is known of the own API server. Its times count from the start of vacating.
type goawayState struct {
	answer   pool.Answer   // of its last probe
	probed   time.Duration // when that was sent
	stopping bool          // it has said that it shuts down
	gone     time.Duration // when it was first found not to listen
}

// awaited reports whether the API server may be about to end its connections.
func (g goawayState) awaited(now time.Duration) bool {
	switch {
	case now >= maxGoawayWait:
		return false
	case g.answer == pool.Gone: // it closes its listener, and sends GOAWAY
		return now < g.gone+lastStreams
	case g.answer == pool.NotReady && g.stopping:
		return true
	}
	return g.probed < stopLag
}

// ownMember returns the backend on this machine, or nil. The caller holds mu.
func (b *Balancer) ownMember() *member {
	for _, m := range b.members {
		if m.backend.Name == b.cfg.Name && m.removed.IsZero() {
			return m
		}
	}
	return nil
}

// noteHome updates b.home. Under overload there is none: it would have more than its share. The caller holds mu.
func (b *Balancer) noteHome(now time.Time) {
	var home *dataplane.Target
	if m := b.ownMember(); m != nil && m.usable(now) && !b.overload.Overloaded(now) {
		home = m.target
	}
	b.home.Store(home)
}

// awaitedHome returns the function that tells dataplane.Engine.Vacate whom to wait for, from now on.
func (b *Balancer) awaitedHome() func() *dataplane.Target {
	began, kicked, g := time.Now(), false, goawayState{}
	return func() *dataplane.Target {
		b.mu.Lock()
		defer b.mu.Unlock()
		m, now := b.ownMember(), time.Since(began)
		if m == nil {
			return nil
		}
		if !kicked && now >= stopLag {
			kicked = true
			m.prober.Kick()
		}
		if g.answer != pool.Gone {
			g.gone = now
		}
		g.answer, g.stopping, g.probed = m.last.Answer, m.stopping, m.lastAt.Sub(began)-m.last.Took
		if g.awaited(now) {
			return m.target
		}
		return nil
	}
}

// serveVacate answers with a header at once, and with a line when the virtual IPs have no connections.
// New clients wait until the request ends.
func (b *Balancer) serveVacate(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), vacateHold)
	defer cancel()
	flush := http.NewResponseController(w).Flush
	_ = flush() // if the caller is gone, ctx ends
	done := func(closed int64) {
		if closed > 0 {
			b.log.Warn("connections to the virtual IP were closed without the API server's GOAWAY", "connections", closed)
		}
		_, _ = io.WriteString(w, "\n")
		_ = flush()
	}
	if err := b.engine.Vacate(ctx, b.awaitedHome(), done); err != nil {
		b.log.Warn("the virtual IP cannot be vacated", "err", err)
	}
}

// cutOff reports whether this balancer has backends on other machines, and reaches none of those machines.
func (b *Balancer) cutOff(now time.Time) (cut bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.members {
		if m.backend.Name != b.cfg.Name && m.removed.IsZero() {
			if m.path.Unreachable(now) < minUnreachable {
				return false
			}
			cut = true
		}
	}
	return cut
}

func (b *Balancer) serveAbandon(w http.ResponseWriter, r *http.Request) {
	if lost := r.URL.Query().Get("lost") == "true"; lost || b.cutOff(time.Now()) {
		n, err := b.engine.ResetVirtual(abandonHold)
		b.log.Warn("the virtual IP's connections are reset: this master is cut off, or its lease ends", "connections", n, "lost", lost)
		if err != nil {
			b.log.Warn("clients of the virtual IP may return to this master", "err", err)
		}
	}
	reply(w, struct{}{}, nil)
}

// Abandon resets the connections at the virtual IPs if their lease is lost or given up, or the master is cut off from the
// others. Otherwise etcd has probably stalled, the addresses will return, and the connections can go on.
func (c *Client) Abandon(ctx context.Context, lost bool) error {
	return c.call(ctx, http.MethodPost, fmt.Sprint("/v1/abandon?lost=", lost), &struct{}{})
}

// Clients returns the lasting connections at the virtual IPs.
func (c *Client) Clients(ctx context.Context) (all dataplane.Clients, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/clients", &all)
	return all, err
}

// Vacate returns when the balancer has no connections at the virtual IPs. It ignores new clients there
// until ctx ends. No request fails if the master's API server is told to stop at the same time.
func (c *Client) Vacate(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	limit := time.AfterFunc(vacateAnswer, cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://lb/v1/vacate", nil)
	if err != nil {
		return fmt.Errorf("balancer at %s: %w", c.path, err)
	}
	resp, err := c.http.Transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("balancer at %s: %w", c.path, err)
	}
	context.AfterFunc(ctx, func() { _ = resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("balancer at %s: %s", c.path, resp.Status)
	}
	limit.Reset(maxVacateTime)
	if _, err := io.ReadFull(resp.Body, make([]byte, 1)); err != nil {
		return fmt.Errorf("balancer at %s: wait for its connections: %w", c.path, err)
	}
	limit.Stop()
	return nil
}
