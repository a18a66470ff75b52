package agent

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"

	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/nodefailover"
	"github.com/hactl/hactl/internal/agent/report"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/support"
)

// newAPI connects the API's routes to the parts.
func (a *Agent) newAPI(tcp, local net.Listener) (*api.Server, error) {
	c, l := a.Cluster, a.Layout
	tlsConfig, err := api.ServerTLS(l)
	if err != nil {
		return nil, err
	}
	readersCA, err := pki.Authorities(filepath.Join(l.PKI(), "ca.crt"))
	if err != nil {
		return nil, err
	}
	node := a.node()
	shown, err := (&report.Metrics{Cluster: c, Self: a.self, Layout: l, IsSpare: a.isSpare, Own: a.registry, Logger: a.Logger}).Handlers()
	if err != nil {
		return nil, err
	}
	page, err := (&report.Dashboard{Cluster: c, Self: a.self, Layout: l, Node: node.Gather, Events: a.events.Read}).Page()
	if err != nil {
		return nil, err
	}
	maps.Copy(shown, page.Handlers())
	records := member.Records{Cluster: c, Layout: l, Self: a.etcd.Own()}
	return api.New(api.Config{
		Listener: tcp, TLS: tlsConfig, Masters: a.masterAddresses(), Local: local, ReadersCA: readersCA,
		Master: a.self.Name, Node: node.Gather, Health: a.endpoints(), Watchdog: a.watchdog.Watchdog, Missing: a.missing.Answer,
		Holding: records.Holding, Generation: records.Generation, History: records.History, Discard: records.Discard,
		Control:  (&member.Control{StateDir: l.State(), Manager: a.Manager}).Do,
		Events:   func(_ context.Context, q event.Query) ([]event.Event, error) { return a.events.Read(q) },
		Handlers: a.handlers(), Shown: shown, Logger: a.Logger, Registerer: a.registry,
	})
}

// node lists what each part adds to this master's status.
func (a *Agent) node() report.Node {
	n := report.Node{
		Self: a.self, Layout: a.Layout, Manager: a.Manager, Lone: len(a.Cluster.Masters) == 1,
		Peers: a.gossip.Report, Rendezvous: a.rendezvous.Report, Blocked: a.ports.Blocked,
		Watchdog: a.watchdog.Report, Quarantined: a.quarantine.Reason,
		Member: a.rejoiner.Report, SyncTime: a.upkeep.SyncTime, FullIn: a.upkeep.FullIn, Cache: a.cache.Report, Volumes: a.storage.Report,
		Notices: []func() []status.WatchNotice{a.upkeep.Notices, a.rotations.Notices, a.troubles.Notices, a.upgrade.Notices, a.telemetry.Notices, a.failures.Notices},
	}
	if a.isSpare {
		n.Spare = a.standby.Report
	}
	if a.failover != nil {
		n.Failover = a.failover.Report
	}
	return n
}

func (a *Agent) endpoints() health.Endpoints {
	alive := a.watchdog.Alive
	return health.Endpoints{
		Live:     map[string]health.Check{"watchdog": alive},
		Ready:    map[string]health.Check{"watchdog": alive, "names": func(context.Context) error { return a.gossip.Conflicts() }},
		Gatherer: a.registry,
	}
}

// handlers are for other masters only: binaries for an upgrade, drills, this machine's metrics of the
// last week, and its part of `hactl support`.
func (a *Agent) handlers() map[string]http.Handler {
	c, l := a.Cluster, a.Layout
	all := artifacts.Handlers(l, c.Kubernetes.BinDir, artifacts.HactlStoreIn(c.Kubernetes.BinDir))
	maps.Copy(all, job.Handlers(c, l))
	all["POST "+drill.Path], all["DELETE "+drill.Path] = a.drills, a.drills
	all["GET "+api.PathTrends] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, l.TrendsFile()) })
	all["GET "+support.Path] = report.Support{Cluster: c, Self: a.self, Layout: l, Logger: a.Logger}
	if a.failover != nil {
		all["GET "+nodefailover.Path] = a.failover
	}
	return all
}

func (a *Agent) masterAddresses() []netip.Addr {
	var out []netip.Addr
	for _, m := range a.Cluster.Masters {
		if ip, err := netip.ParseAddr(m.Address); err == nil {
			out = append(out, ip)
		}
	}
	return out
}
