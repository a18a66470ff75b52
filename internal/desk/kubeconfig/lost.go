package kubeconfig

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	watchEvery   = 500 * time.Millisecond
	probeTimeout = time.Second // for a probe of a master that is in use
)

// evidence is what can be found out about a route whose connections are quiet.
type evidence struct {
	probe    func(timeout time.Duration) error
	other    func() (took time.Duration, ready bool) // asks the other routes
	received func() bool                             // whether it has sent anything to a client meanwhile
}

// lost reports whether a route's clients are better off connecting again. Without this, a watch on a
// machine that has lost power hangs until client-go's ping fails, after 45 s.
func lost(e evidence) bool {
	// A machine that refuses is alive: its kernel ends the connections, or its balancer is finishing them.
	alive := func(err error) bool { return err == nil || errors.Is(err, syscall.ECONNREFUSED) || e.received() }
	if alive(e.probe(probeTimeout)) {
		return false
	}
	took, ready := e.other()
	if !ready {
		return false // the fault may be in this machine's network, and pass
	}
	// That network may have returned just now, or be slow.
	return !alive(e.probe(max(probeTimeout, 4*took)))
}

// watch returns when r is lost, or ctx ends.
func (f *forwarder) watch(ctx context.Context, r *route) {
	for seen := r.received.Load(); sleep.For(ctx, watchEvery); seen = r.received.Load() {
		if r.received.Load() != seen {
			continue
		}
		verdict, _, _ := r.checks.Do("", func() (any, error) { return lost(f.evidence(context.WithoutCancel(ctx), r)), nil })
		if isLost, _ := verdict.(bool); isLost {
			return
		}
	}
}

func (f *forwarder) evidence(ctx context.Context, r *route) evidence {
	seen := r.received.Load()
	return evidence{
		received: func() bool { return r.received.Load() != seen },
		probe: func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			err := probe(ctx, r)
			if err == nil {
				r.received.Add(1) // its other connections need not ask
			}
			return err
		},
		other: func() (time.Duration, bool) {
			began := time.Now()
			_, err := f.pick(ctx, without(f.current(), r))
			return time.Since(began), err == nil
		},
	}
}
