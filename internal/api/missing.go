package api

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/status"
)

// PathMissing returns how long a master has not seen others.
const PathMissing = "/v1/missing"

// missingTimeout is how long a master may take to answer that.
const missingTimeout = 2 * time.Second

// Missing is the answer that a spare needs before it replaces a master.
type Missing struct {
	Config string `json:"config"` // rendezvous.HashConfig of its configuration
	// For says how long nothing has answered on each lost master, by name.
	For map[string]status.Seconds `json:"forSeconds"`
}

// Witnesses are the answers of the masters, by name.
type Witnesses map[string]Missing

// AskWitnesses asks all masters at the same time. l has the certificates.
func AskWitnesses(ctx context.Context, c *config.Cluster, l layout.Layout, log *slog.Logger) Witnesses {
	ctx, cancel := context.WithTimeout(ctx, missingTimeout)
	defer cancel()
	return askAll(c.Masters, func(m config.Master) (Missing, error) {
		missing, err := askMaster[Missing](ctx, c, l, m, PathMissing)
		if err != nil {
			log.Debug("a master does not say which masters it misses", "master", m.Name, "err", err)
		}
		return missing, err
	})
}

// LostFor returns how long the master called name has been lost: the shortest time reported by
// the other voters of etcd. It returns an error if one of them does not respond, unless all who do
// report that one as lost, too. A master that answers itself is not lost.
func (w Witnesses) LostFor(name string, ms []etcdadmin.MemberStatus) (time.Duration, error) {
	if _, answers := w[name]; answers {
		return 0, nil
	}
	var told []Missing
	var silent []etcdadmin.MemberStatus
	for _, m := range ms {
		if m.IDText == "" || m.Unlisted || m.Role == etcdadmin.Learner || m.Name == name {
			continue
		}
		if t, answers := w[m.Name]; answers {
			told = append(told, t)
		} else {
			silent = append(silent, m)
		}
	}
	shortest := func(name string) time.Duration {
		var all []time.Duration
		for _, t := range told {
			all = append(all, t.For[name].Duration())
		}
		if len(all) == 0 {
			return 0
		}
		return slices.Min(all)
	}
	for _, m := range silent {
		if m.Healthy() || shortest(m.Name) == 0 {
			return 0, fmt.Errorf("the agent of %s does not say for how long it has missed %s", m.Name, name)
		}
	}
	return shortest(name), nil
}
