package election

import (
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

const (
	// memberCheckEvery is how often to check the membership.
	memberCheckEvery = time.Second
	// lateAnswer is the least time after which TCP repeats a lost packet.
	lateAnswer = 200 * time.Millisecond
)

// Watch keeps a link to each other member, so that this one can react immediately when the
// leader's process dies or is unreachable.
type Watch struct {
	cfg     etcdconf.Config
	server  *etcdserver.EtcdServer
	others  processes
	late    chan uint64
	running sync.WaitGroup
	ctx     context.Context //nolint:containedctx // the watch's, for what its links start
}

// NewWatch returns the Watch of the member s.
func NewWatch(cfg etcdconf.Config, s *etcdserver.EtcdServer) *Watch {
	return &Watch{cfg: cfg, server: s, late: make(chan uint64, 1), others: processes{down: map[types.ID]bool{}, took: map[types.ID]time.Duration{}}}
}

// Late gets the leader's ID when it answers so late that a packet may have been lost.
func (w *Watch) Late() <-chan uint64 { return w.late }

// processes is what is known about the other members' processes.
type processes struct {
	mu   sync.Mutex
	down map[types.ID]bool          // it has died or is unreachable, and has not answered since
	took map[types.ID]time.Duration // how long its last answer took
}

func (p *processes) answers(id types.ID, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.down, id)
	p.took[id] = took
}

func (p *processes) lost(id types.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down[id] = true
}

func (p *processes) forget(id types.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.down, id)
	delete(p.took, id)
}

// state returns which members are down or deposed, and how long the slowest last answer of the others
// took.
func (p *processes) state(deposed uint64) (down []uint64, slowest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	down = []uint64{deposed}
	for id := range p.down {
		down = append(down, uint64(id))
	}
	for id, took := range p.took {
		if !slices.Contains(down, uint64(id)) {
			slowest = max(slowest, took)
		}
	}
	return down, slowest
}

// Run watches the other members until ctx ends. With early elections, it starts one as soon as
// the leader is lost.
func (w *Watch) Run(ctx context.Context) {
	defer w.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.ctx = ctx
	cfg, s := w.cfg, w.server
	var tlsConfig *tls.Config
	if cfg.PeerTLS.Cert != "" {
		var err error
		if tlsConfig, err = cfg.PeerTLS.Info().ClientConfig(); err != nil {
			cfg.Logger.Warn("the loss of a leader will be noticed late", "member", cfg.Name, "err", err)
			return
		}
	}
	links := map[watched]func(){} // each function ends its link and waits for that
	defer func() {
		for _, end := range links {
			end()
		}
	}()
	tick := time.NewTicker(memberCheckEvery)
	defer tick.Stop()
	for {
		seen := map[watched]bool{}
		for _, peer := range s.Cluster().Members() {
			if peer.ID == s.MemberID() || len(peer.PeerURLs) == 0 {
				continue
			}
			at := watched{w, peer.ID, peer.PeerURLs[0]}
			seen[at] = true
			if links[at] == nil {
				linkCtx, stop := context.WithCancel(ctx)
				ended := make(chan struct{})
				links[at] = func() { stop(); <-ended }
				w.running.Go(func() { defer close(ended); peerLink{url: at.url, tls: tlsConfig, process: at}.run(linkCtx) })
			}
		}
		for at, end := range links {
			if !seen[at] {
				end()
				delete(links, at)
				w.others.forget(at.id) // what happened at the old address says nothing about the new one
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// watched is another member's process, at one address.
type watched struct {
	*Watch
	id  types.ID
	url string // the link ends if this changes
}

func (p watched) answers(took time.Duration) {
	p.others.answers(p.id, took)
	if took >= lateAnswer {
		p.noteLate()
	}
}

func (p watched) noteLate() {
	if p.server.Leader() == p.id {
		select {
		case p.late <- uint64(p.id):
		default:
		}
	}
}

func (p watched) lost(how string) {
	if now := p.server.Cluster().Member(p.id); now == nil || !slices.Contains(now.PeerURLs, p.url) {
		return // it is alive at another address
	}
	p.others.lost(p.id)
	p.noteLate()
	if p.server.Leader() == p.id && p.cfg.Uses(config.EarlyElection) {
		p.cfg.Logger.Info("the leader is lost", "member", p.cfg.Name, "leader", wire.MemberName(p.server.Cluster(), p.id), "why", how)
		p.running.Go(func() { p.succeed(p.ctx, 0) })
	}
}

// pingTiming makes the link ask the leader as often as the leader sends heartbeats. It allows a
// third of the election timeout for the answer.
func (p watched) pingTiming() (every, within time.Duration, changed <-chan struct{}) {
	changed = p.server.LeaderChangedNotify()
	every = linkPing
	if p.server.Leader() == p.id {
		every = p.cfg.Heartbeat
	}
	return every, p.cfg.Election / 3, changed
}
