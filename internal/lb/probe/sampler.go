package probe

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lb/pool"
)

const (
	// samples is how many requests follow a Start. If a fifth of the packets are lost, so many in a row lose
	// none once in 200 times.
	samples = 12
	// samplePause is the shortest time from an answer to the next request.
	samplePause = 25 * time.Millisecond
	// sampleTimeout leaves TCP the time to repeat a packet several times.
	sampleTimeout = 3 * time.Second
)

// Sampler finds out quickly whether packets to a backend are lost. Probes cannot: if the backend is etcd's
// leader, they all wait for its lost packets, and so are few.
type Sampler struct {
	ping    Check
	done    func()
	report  func(Result)
	left    atomic.Int32
	started chan struct{}
}

// NewSampler returns a sampler that requests cfg.Alive over a connection of its own, and reports each
// result in Run's goroutine.
func NewSampler(cfg HTTPSConfig, report func(Result)) *Sampler {
	cfg = cfg.withDefaults()
	t := cfg.transport()
	ping := func(ctx context.Context, _ bool) Result { return cfg.get(ctx, t, cfg.Alive) }
	return &Sampler{ping: ping, done: t.CloseIdleConnections, report: report, started: make(chan struct{}, 1)}
}

// Start begins a series of requests, or begins to count anew. It never blocks.
func (s *Sampler) Start() {
	s.left.Store(samples)
	latest.Wake(s.started)
}

// Run makes the requests until ctx ends.
func (s *Sampler) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.started:
		}
		for s.left.Add(-1) >= 0 && s.sample(ctx) {
		}
		s.done()
	}
}

// sample makes one request, and reports whether more are worth while. The pause after it grows with the
// backend's load, because a fault of the network may start the samplers of thousands of nodes at once.
func (s *Sampler) sample(ctx context.Context) bool {
	limited, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	began := time.Now()
	r := s.ping(limited, false)
	r.Took = time.Since(began)
	if !r.Verified {
		return r.Answer == pool.Silent && sleep.For(ctx, samplePause) // the handshake may have been lost
	}
	s.report(r)
	if r.Lost {
		return sleep.For(ctx, samplePause)
	}
	return sleep.For(ctx, max(samplePause, slowFactor*r.Took))
}
