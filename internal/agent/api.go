package agent

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/support"
)

// newAPI connects the API's routes to the parts.
func (a *Agent) newAPI(tcp, local net.Listener) (*api.Server, error) {
	l := a.Layout
	tlsConfig, err := api.ServerTLS(l)
	if err != nil {
		return nil, err
	}
	readersCA, err := pki.Authorities(filepath.Join(l.PKI(), "ca.crt"))
	if err != nil {
		return nil, err
	}
	page, err := a.newDashboard()
	if err != nil {
		return nil, err
	}
	shown := a.metricsHandlers()
	maps.Copy(shown, page.Handlers())
	records := member.Records{Env: a.Env}
	return api.New(api.Config{
		Listener: tcp, TLS: tlsConfig, Masters: a.masterAddresses(), Local: local, ReadersCA: readersCA,
		Master: a.Self.Name, Node: a.status, Health: a.endpoints(), Watchdog: a.watchdog.Watchdog, Missing: a.missing.Answer,
		DataStatus: records.DataState, Generation: records.Generation, History: records.History, Discard: records.Discard,
		Control:  (&member.Control{StateDir: l.State(), Manager: a.Manager}).Do,
		Events:   func(_ context.Context, q event.Query) ([]event.Event, error) { return a.events.Read(q) },
		Handlers: a.handlers(), ReaderHandlers: shown, Logger: a.Logger, Registerer: a.registry,
	})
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
	maps.Copy(all, a.optionalHandlers())
	all["GET "+api.PathTrends] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, l.TrendsFile()) })
	all["GET "+support.Path] = http.HandlerFunc(a.serveSupport)
	return all
}

// serveSupport serves this master's part of `hactl support`.
func (a *Agent) serveSupport(w http.ResponseWriter, r *http.Request) {
	c, name, l := a.Cluster, a.Self.Name, a.Layout
	units, err := master.CommandLines(c, name, l)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/x-tar")
	err = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(support.PartTimeout))
	if err := errors.Join(err, support.Host{Cluster: c, Name: name, Layout: l, Units: units}.Part(r.Context(), w)); err != nil {
		a.Logger.Warn("hactl support did not get everything from this master", "err", err)
	}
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
