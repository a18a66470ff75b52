package lb

import (
	"context"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/sleep"
)

// A worker's balancer keeps an idle connection to the front door of each master. A master's balancer that
// reaches no other master says so there: a distress call. It is only a hint, and not authenticated: whoever
// can forge one can also reset the worker's connections.

const (
	// The greeting and the call are a format: the two ends may be of different releases. A balancer that
	// does not know the greeting forwards it, and the API server answers it with 400.
	distressGreeting = "GET /hactl/distress HTTP/1.0\r\n\r\n"
	distressCall     = "cut off\n"

	// distressTTL is how long a call counts. After that, /readyz says the same.
	distressTTL = 3 * time.Second

	followRetry            = 2 * time.Second
	followRetryUnsupported = 5 * time.Minute // after any other answer, which has cost the API server a line in its log
)

// callIfCutOff is called when a backend has been silent for that long. If this is a master that reaches
// no other one, it tells the balancers that follow it. The caller holds mu.
func (b *Balancer) callIfCutOff(silent time.Duration, now time.Time) {
	// TCP has repeated the probe by then.
	if !b.cfg.Master || silent < b.cfg.Check.Timeout*2/5 || now.Sub(b.distressAt) < 2*distressTTL {
		return
	}
	news := false // one of the others has answered since the last call
	for _, m := range b.members {
		if m.listed == b.cfg.Name || !m.removed.IsZero() {
			continue
		}
		if m.path.Unreachable(now) < silent/4 {
			return
		}
		news = news || m.good.After(b.distressAt)
	}
	if news {
		b.distressAt = now
		b.log.Warn("no other master can be reached; the workers' balancers are told")
		b.engine.NotifyFollowers(distressCall)
	}
}

// hearDistress follows the balancer on m's master until ctx ends. address is m's.
func (b *Balancer) hearDistress(ctx context.Context, m *member, address string) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return // a Unix socket
	}
	door := netip.AddrPortFrom(at.Addr(), uint16(b.cfg.MastersPort)).String()
	for {
		pause := followRetry
		switch awaitCall(ctx, door) {
		case distressCall:
			b.heardDistress(m)
		case "":
		default:
			pause = followRetryUnsupported
		}
		if !sleep.For(ctx, beat.Pause(pause)) {
			return
		}
	}
}

// awaitCall greets the balancer at address, and returns the beginning of what it says; empty: nothing.
func awaitCall(ctx context.Context, address string) string {
	d := net.Dialer{Timeout: followRetry, KeepAlive: 5 * time.Second} // finds a master that has rebooted
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_, _ = io.WriteString(c, distressGreeting) // if that fails, so does reading
	said := make([]byte, len(distressCall))
	n, _ := io.ReadFull(c, said)
	return string(said[:n])
}

// heardDistress is called when m's master says that it is cut off. It cannot know whether the others
// still work, so they are asked.
func (b *Balancer) heardDistress(m *member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m.distressAt = time.Now()
	for _, o := range b.members {
		if o != m {
			o.prober.Kick()
		}
	}
}

// inDistress reports whether m's master has just said that it is cut off.
func (m *member) inDistress(now time.Time) bool { return now.Sub(m.distressAt) < distressTTL }
