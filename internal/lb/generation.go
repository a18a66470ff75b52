package lb

import (
	"maps"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/lb/pool"
)

// API servers with valid certificates can belong to different generations of a cluster (package
// clusterid). A balancer serves one of them. The backends of the others get no connections, not even
// if nothing else is ready.

// generationFile is beside Config.StateFile, from the first restore or recovery on.
const generationFile = "generation.json"

// savedGenerations lets a new process keep clients from foreign backends before its first probes.
type savedGenerations struct {
	Source     string            `json:"source"` // Config.SourceName
	Generation string            `json:"generation"`
	Backends   map[string]string `json:"backends"` // the generation of each, by member.key
}

// generations is the balancer's part of this. Balancer.mu guards it.
type generations struct {
	own   pool.GenerationChoice
	told  bool // own is from Config.Generation
	saved savedGenerations
}

func (b *Balancer) generationPath() string {
	return filepath.Join(filepath.Dir(b.cfg.StateFile), generationFile)
}

// restoreGenerations reads what the last process knew. Without that, the probes decide.
func (b *Balancer) restoreGenerations() {
	if b.cfg.StateFile == "" {
		return
	}
	saved, err := jsonfile.Read[savedGenerations](b.generationPath())
	if err != nil || saved.Source != b.cfg.SourceName {
		return
	}
	b.generations = generations{own: pool.GenerationChoice{Generation: saved.Generation, Chosen: true}, saved: saved}
	for key, m := range b.members {
		m.generation, m.sighted = saved.Backends[key]
	}
}

// followGeneration asks for this machine's generation, and saves what has changed. It does not hold
// mu while it waits for the disk.
func (b *Balancer) followGeneration() {
	own, told := b.cfg.Generation()
	b.mu.Lock()
	g := &b.generations
	g.told = told
	if told {
		g.own = pool.GenerationChoice{Generation: own, Chosen: true}
	}
	b.refresh(time.Now())
	now := savedGenerations{Source: b.cfg.SourceName, Generation: g.own.Generation, Backends: map[string]string{}}
	labelled := now.Generation != "" || g.saved.Backends != nil
	for key, m := range b.members {
		if m.sighted {
			now.Backends[key], labelled = m.generation, labelled || m.generation != ""
		}
		if m.foreign && m.health.State == pool.Ready {
			m.prober.Kick() // only a new connection shows a new certificate
		}
	}
	saved := now.Generation == g.saved.Generation && maps.Equal(now.Backends, g.saved.Backends)
	due := labelled && g.own.Chosen && !saved
	if due {
		g.saved = now
	}
	b.mu.Unlock()
	if !due || b.cfg.StateFile == "" {
		return
	}
	if err := jsonfile.Line.MkdirWrite(b.generationPath(), now); err != nil {
		b.log.Warn("the generation of the cluster is not saved for a restart", "err", err)
	}
}

// markForeign decides which backends are of another generation. The caller holds mu.
func (b *Balancer) markForeign(now time.Time) {
	g := &b.generations
	if !g.told {
		var seen []pool.Sighting
		complete := true
		for _, m := range b.members {
			if !m.removed.IsZero() {
				continue
			}
			complete = complete && !m.lastAt.IsZero()
			s := pool.Sighting{Generation: m.generation}
			if m.health.State == pool.Ready {
				s.ReadySince = m.health.Since
			}
			if m.sighted {
				seen = append(seen, s)
			}
		}
		g.own.Observe(seen, complete, now)
	}
	for _, m := range b.members {
		was := m.foreign
		// Until a backend is ready, there is nothing to choose from.
		decidable := g.own.Chosen || m.health.State == pool.Ready
		m.foreign = m.sighted && m.generation != g.own.Generation && decidable
		if m.foreign && !was {
			b.log.Warn("backend is in another generation of the cluster, and is not used", "backend", m.backend.Name, "connections", m.target.Active())
		}
	}
}

// cutForeign resets the connections to backends of another generation. The caller holds mu.
func (b *Balancer) cutForeign() {
	for _, m := range b.members {
		if m.foreign && m.target.Active() > 0 {
			b.engine.Cut(m.target)
		}
	}
}
