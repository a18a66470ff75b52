package maintenance

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// Listing is what `hactl maintenance ls` prints as JSON.
type Listing struct {
	Cluster  string               `json:"cluster"`
	Machines []status.Maintenance `json:"machines"`
	// Nodes and Revoked are only listed with the machines in service. Commands on the administrator's machine ask for them
	// before they log in to a worker. A machine stays in maintenance when its node is deleted, so Machines may have more.
	Nodes   []string `json:"nodes,omitzero"`
	Revoked []string `json:"revoked,omitzero"`
}

// List returns the machines in maintenance. With inService, the other masters and nodes follow, without a state.
func List(ctx context.Context, o Options, inService bool) (*Listing, error) {
	return connected(ctx, o, func(ctx context.Context, s *session) (*Listing, error) { return s.list(ctx, inService) })
}

func (s *session) list(ctx context.Context, inService bool) (*Listing, error) {
	all, err := downtime.Read(ctx, s.etcd)
	if err != nil {
		return nil, s.unreachable(err)
	}
	l := &Listing{Cluster: s.cluster.Name, Machines: append([]status.Maintenance{}, all.Machines()...)}
	if !inService {
		return l, nil
	}
	nodes, err := drain.Nodes(ctx, s.api)
	if err != nil {
		return nil, s.unreachable(fmt.Errorf("list the nodes: %w", err))
	}
	if l.Revoked, err = revoke.List(ctx, s.api); err != nil {
		return nil, s.unreachable(fmt.Errorf("list the revoked nodes: %w", err))
	}
	add := func(name, role string) {
		if _, listed := all.Of(name); !listed {
			l.Machines = append(l.Machines, status.Maintenance{Machine: name, Role: role})
		}
	}
	for _, m := range s.cluster.Masters {
		add(m.Name, status.AsMaster)
	}
	l.Nodes = []string{}
	for _, n := range nodes {
		l.Nodes = append(l.Nodes, n.Name)
		if _, master := s.cluster.MasterByName(n.Name); !master {
			add(n.Name, status.AsWorker)
		}
	}
	return l, nil
}
