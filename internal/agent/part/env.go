// Package part defines the environment that the agent gives to its parts.
package part

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

// Env is this master's configuration, clients and outputs. It has no reference to any part: what a part
// needs of another is a field of its own, or an argument of its constructor.
type Env struct {
	Cluster      *config.Cluster
	Self         config.Master
	Layout       layout.Layout
	IsSpare      bool // this machine has no etcd member and no API server, and waits for a lost master
	UnderSystemd bool
	Key          []byte // the gossip keys, which encrypt the records in etcd

	Manager  units.Manager
	Etcd     *etcdconn.Conn
	Probes   *probe.Probes
	Balancer *lb.Client // this master's

	Record     func(event.Event)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Singletons returns the names of the cluster's singletons.
func (e Env) Singletons() (names []string) {
	for _, s := range e.Cluster.Singletons {
		names = append(names, s.Name)
	}
	return names
}

// Deferral lets optional work wait while the machine is overloaded or its API server is not ready.
func (e Env) Deferral(work string) pressure.Deferral {
	return pressure.Deferral{Work: work, Logger: e.Logger, Busy: func(ctx context.Context) error {
		if err := pressure.Busy(); err != nil {
			return err
		}
		return e.Probes.APIServerReady(ctx)
	}}
}

// RestartAgent asks the supervisor to restart this process: systemd counts one that exits by itself as a
// failure, and status warns of several. It returns supervise.ErrExit, in case the supervisor does not answer.
func (e Env) RestartAgent(ctx context.Context) error {
	if err := e.Manager.Restart(ctx, master.Agent, false); err != nil && ctx.Err() == nil {
		e.Logger.Warn("could not ask for a restart: the agent ends instead", "err", err)
	}
	return supervise.ErrExit
}
