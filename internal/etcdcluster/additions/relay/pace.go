package relay

import (
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/sleep"
)

// maxPace is the longest delay of a refusal.
const maxPace = time.Second

// pacer delays the refusal of a watch while etcd has no leader. For 30 s, each of an API server's caches would
// otherwise try again without a pause, and together they take all the processors that an election needs.
//
// The delay is a tenth of the time for which refusals have gone on, so it hardly prolongs a quick election.
type pacer struct {
	mu          sync.Mutex
	first, last time.Time // of an unbroken row of refusals
}

// stream must be the outermost interceptor, because one of etcd's refuses.
func (p *pacer) stream(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	err := next(srv, ss)
	if errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		sleep.For(ss.Context(), p.delay(time.Now()))
	}
	return err
}

func (p *pacer) delay(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.last) > 2*maxPace {
		p.first = now
	}
	p.last = now
	return min(now.Sub(p.first)/10, maxPace)
}
