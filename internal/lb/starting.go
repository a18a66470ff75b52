package lb

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

// starts reports whether m may be an API server that is still starting. Only HTTPS checks can tell, and only
// if they work: a server that never admits them would seem to start for ever.
func (b *Balancer) starts(m *member, now time.Time) bool {
	admitted := b.cfg.Check.Admitted || m.admitted
	return b.cfg.Check.Kind == CheckHTTPS && admitted && m.startup.Holds(now)
}

// envStarting passes the addresses of the backends that are starting to a successor, separated by spaces.
const envStarting = "HACTL_LB_STARTING"

// HandOverStarts tells cmd, a successor, which backends are starting. Its own probes may all time out.
func (b *Balancer) HandOverStarts(cmd *exec.Cmd) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var addresses []string
	for _, m := range b.members {
		if b.starts(m, time.Now()) {
			addresses = append(addresses, m.backend.Address)
		}
	}
	cmd.Env = append(cmd.Environ(), envStarting+"="+strings.Join(addresses, " "))
}

// InheritedStarts returns the addresses of a predecessor's HandOverStarts. An older release held no client.
func InheritedStarts() []string { return strings.Fields(os.Getenv(envStarting)) }

// inheritStart lets a member of a successor's first list continue where its predecessor's was.
func (b *Balancer) inheritStart(m *member) {
	switch {
	case !b.cfg.Successor, b.engine != nil:
	case slices.Contains(b.cfg.Starting, m.backend.Address):
		m.admitted = true
	default:
		m.startup.Observe(pool.NotReady, pool.Started, b.started)
	}
}
