package collect

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// masterFacts is what is known about one master's parts.
type masterFacts struct {
	node    *status.Node
	from    string // "agent" or "supervisor"; empty: nobody answered
	agent   status.Agent
	unknown map[string]string // by section
}

// fromSupervisor is the value of status.Master.ProcessesFrom if the agent did not answer.
const (
	fromAgent      = "agent"
	fromSupervisor = "supervisor"
)

// node asks a master's agent over the network. If that fails and the master is on this machine,
// it asks through the agent's unix socket, and then reads what the agent would have read.
func (c *Collector) node(ctx context.Context, m config.Master) masterFacts {
	local, here := c.cfg.Locals[m.Name]
	socket := make(chan *status.Node, 1)
	if here && c.cfg.Socket != nil {
		// At the same time, since two timeouts in a row would take too long.
		go func() {
			n, _ := c.within(ctx, func(ctx context.Context) (*status.Node, error) { return c.cfg.Socket(ctx, local) })
			socket <- n
		}()
	} else {
		socket <- nil
	}

	sent := time.Now()
	n, err := c.within(ctx, func(ctx context.Context) (*status.Node, error) { return c.cfg.Node(ctx, m) })
	if err == nil {
		rtt := time.Since(sent)
		if here {
			n = c.rereadCertificates(ctx, n, local)
		}
		return masterFacts{
			node: n, from: fromAgent, unknown: missing(n),
			agent: status.Agent{Reachable: true, Version: n.Version, Latency: status.In(rtt), Skew: status.In(Skew(n.Time, sent, rtt))},
		}
	}
	t := masterFacts{agent: status.Agent{Error: describeError(err)}, unknown: map[string]string{}}
	if n := <-socket; n != nil {
		t.node, t.from, t.unknown = n, fromAgent, missing(n)
		t.agent.Version = n.Version
		return t
	}
	if here {
		t.node = Gather(ctx, c.local(local))
		t.unknown = missing(t.node)
		if t.node.Processes != nil {
			t.from = fromSupervisor
		}
		return t
	}
	t.unknown = missing(&status.Node{Errors: map[string]string{}})
	for section := range t.unknown {
		t.unknown[section] = "its agent does not respond"
	}
	return t
}

// rereadCertificates reads certificates again that a local master's agent could not read: older releases
// do not support kubeconfigs that refer to files.
func (c *Collector) rereadCertificates(ctx context.Context, n *status.Node, l layout.Layout) *status.Node {
	if !slices.ContainsFunc(n.Certificates, func(f status.Certificate) bool { return f.Error != "" }) {
		return n
	}
	read := c.local(l).Certificates
	if read == nil {
		return n
	}
	seen := *n
	if own, err := read(ctx); err == nil {
		seen.Certificates = own
	}
	return &seen
}

func (c *Collector) local(l layout.Layout) Sources {
	if c.cfg.Local != nil {
		return c.cfg.Local(l)
	}
	return Local{Layout: l}.Sources()
}

// within gives f the time of one call, and returns after that even if f does not.
func (c *Collector) within(ctx context.Context, f func(context.Context) (*status.Node, error)) (*status.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, c.call)
	defer cancel()
	n, err := bounded.Call(ctx, f)
	if n != nil {
		older.CompleteWatchdog(n.Watchdog)
	}
	return n, err
}

// Skew returns how far the other clock is ahead of ours at least, if it showed t at some moment
// between sent and sent+rtt.
func Skew(t, sent time.Time, rtt time.Duration) time.Duration {
	if t.IsZero() {
		return 0
	}
	// Round removes the monotonic clock, because two wall clocks are compared.
	d := t.Round(0).Sub(sent.Round(0).Add(rtt / 2))
	return max(0, d-rtt/2) + min(0, d+rtt/2)
}

// restoreOn returns the unfinished restore of a master on this machine; nil: there is none. Other
// masters cannot tell, because a restore stops their agents.
func (c *Collector) restoreOn(master string) *status.Restore {
	l, local := c.cfg.Locals[master]
	if !local {
		return nil
	}
	change, pending := checkpoint.Pending(l)
	if !pending {
		return nil
	}
	return &status.Restore{Stage: string(change.Stage), Backup: change.Backup, Began: change.Began, CanUndo: change.Back != ""}
}
