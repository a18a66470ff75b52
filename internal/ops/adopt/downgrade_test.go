package adopt

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/units"
)

// unanswering is a host whose units run, although the calls to start them fail. Any other call panics.
type unanswering struct{ units.Host }

func (unanswering) Start(context.Context, string) error { return context.DeadlineExceeded }

func (unanswering) State(context.Context, string) (units.State, error) {
	return units.State{Active: units.Active}, nil
}

// It is not this master's turn yet, so another member may be down.
func TestAServingMemberIsNotStoppedBecauseItsStartFailed(t *testing.T) {
	s := withKeys(t, kubeadms("192.0.2.1"))
	s.cluster.Masters, s.before.Etcd, s.cfg.Host = nil, "3.6", unanswering{} // no member answers
	put(t, filepath.Join(s.layout.EtcdData(), "member/wal/0"), "log")
	if needed, err := s.prepareDowngrade(t.Context()); !needed || err != nil {
		t.Error(needed, err)
	}
}
