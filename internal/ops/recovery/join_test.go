package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/agent"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// supervised is a host as its agent's supervisor sees it: only etcd runs.
type supervised struct {
	*host
	mu sync.Mutex
}

func (s *supervised) Units(context.Context) ([]units.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := units.State{Name: master.Etcd, Active: units.Inactive}
	if s.proc != nil {
		st.Active, st.MainPID = units.Active, s.proc.Process.Pid
	}
	return []units.State{st}, nil
}

func (s *supervised) Start(ctx context.Context, unit string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if unit != master.Etcd || s.proc != nil {
		return nil
	}
	return s.host.Start(ctx, unit)
}

func (s *supervised) Stop(ctx context.Context, unit string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if unit != master.Etcd {
		return nil
	}
	return s.host.Stop(ctx, unit)
}

func (s *supervised) Restart(context.Context, string, bool) error          { return nil }
func (s *supervised) Signal(context.Context, string, syscall.Signal) error { return nil }

// Two of three masters have lost their data. After the recovery, their agents make them members
// again, without any command.
func TestTheOthersJoinByThemselves(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 3)
	put(t, client(t, c, hosts...), "written")
	hosts[0].lose()
	hosts[1].lose()
	var managers []*supervised
	for _, h := range hosts {
		managers = append(managers, startAgent(t, c, h))
	}
	cfg := Config{Cluster: c, Layout: hosts[2].l, Self: "m3", Manager: managers[2], Say: t.Logf}
	testwait.For(t, "the others to say that their data are lost", patience, func() error {
		_, f, err := Find(t.Context(), cfg)
		if err == nil && len(f.Lost) != 2 {
			err = fmt.Errorf("lost: %v", f.Lost)
		}
		return err
	})
	must.Get(Run(t.Context(), cfg))(t)
	testwait.For(t, "three voters", patience, func() error {
		ms := etcdadmin.Observe(t.Context(), c.EtcdClientURLs(), clientTLS(t, hosts[2]))
		if well, all := etcdadmin.Voters(ms); well != 3 || all != 3 {
			return fmt.Errorf("%d of %d: %+v", well, all, ms)
		}
		return nil
	})
}

// startAgent runs the host's agent until the test ends.
func startAgent(t *testing.T, c *config.Cluster, h *host) *supervised {
	t.Helper()
	m := &supervised{host: h}
	a := must.Get(agent.New(agent.Config{Cluster: c, Name: h.name, Layout: h.l, Manager: m, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)).With("master", h.name)}))(t)
	must.Run(t, a.Run)
	return m
}
