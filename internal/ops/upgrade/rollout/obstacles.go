package rollout

import (
	"slices"

	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
)

// Obstacles lists the problems that keep the master self from beginning a part, because the cluster
// cannot do without a master now. On the way back, problems caused by the abandoned version do not
// count.
func Obstacles(r *status.Report, u upgrade.Record, self string, part upgrade.Part) []string {
	var obstacles []string
	if r.Etcd.Quorum != status.Yes {
		obstacles = append(obstacles, "etcd has no quorum")
	}
	for _, m := range r.Etcd.Members {
		if !m.Reachable || m.Role == status.RoleLearner {
			obstacles = append(obstacles, "etcd's member "+m.Name+" is not a voter that answers")
		}
	}
	down := Down(r)
	broken := u.Broken(down)
	// No working API server is lost if only podmasters are restarted, or if this master's is
	// broken.
	spared := part == upgrade.Controllers || slices.Contains(broken, self)
	for _, master := range down {
		if !spared || !slices.Contains(broken, master) {
			obstacles = append(obstacles, "the API server of "+master+" is not ready")
		}
	}
	if spared && len(broken) > 0 && Unserved(r) {
		return obstacles // so no singleton can run
	}
	for _, s := range r.Singletons {
		if s.Holder == "" && !s.Paused && !s.Extra {
			obstacles = append(obstacles, "nobody runs "+s.Name)
		}
	}
	return obstacles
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

// Unserved reports whether no API server is ready.
func Unserved(r *status.Report) bool {
	return !slices.ContainsFunc(r.APIServers, func(a status.APIServer) bool { return a.Ready == status.Yes })
}
