package rollout

import (
	"slices"

	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
)

// Obstacles lists the problems that keep the master self from beginning a part, because the cluster
// cannot do without a master now. In a rollback, problems caused by the abandoned version do not
// count.
func Obstacles(r *status.Report, u upgrade.Record, self string, part upgrade.Part) []string {
	v := restart.Reported(r, self)
	broken := u.Broken(Down(r))
	// No working API server is lost if only podmasters are restarted, or if this master's is broken.
	if part == upgrade.Controllers || slices.Contains(broken, self) {
		v.APIServers = slices.DeleteFunc(v.APIServers, func(s restart.Instance) bool { return slices.Contains(broken, s.Name) })
		if len(broken) > 0 && NoAPIServerReady(r) {
			v.Unheld = nil // no singleton can run
		}
	}
	if err := restart.May(v, restart.Host, restart.Upgrade); err != nil {
		return []string{err.Error()}
	}
	return nil
}

// Down lists the masters whose API server is not ready, except spares, which have none.
func Down(r *status.Report) (masters []string) {
	for _, a := range r.APIServers {
		if a.Ready != status.Yes && !r.IsSpare(a.Master) {
			masters = append(masters, a.Master)
		}
	}
	return masters
}

// NoAPIServerReady reports whether no API server is ready.
func NoAPIServerReady(r *status.Report) bool {
	return !slices.ContainsFunc(r.APIServers, func(a status.APIServer) bool { return a.Ready == status.Yes })
}
