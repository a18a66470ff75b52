package status

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// VIP is the virtual IP that hactl moves, and its lease.
type VIP struct {
	Addresses []string `json:"addresses"` // one, or an IPv4 and an IPv6 address
	Singleton
}

// HeldBy returns the master that holds the address. It is empty if nobody does, or if that is
// unknown. v may be nil.
func (v *VIP) HeldBy() string {
	if v == nil || v.Known != Linearizable {
		return ""
	}
	return v.Holder
}

// vipLine says who holds the virtual IP.
func vipLine(r *Report) string {
	line := "virtual IP " + strings.Join(r.VIP.Addresses, ", ") + ": "
	switch {
	case r.VIP.HeldBy() != "":
		return line + "on " + r.VIP.Holder
	case r.VIP.Known == Linearizable:
		return line + "on no master"
	case r.Etcd.Quorum == No:
		return line + "on no master, since etcd has no quorum"
	}
	return line + "holder unknown"
}

func sameVIP(a, b *VIP) bool {
	if a == nil || b == nil {
		return a == b
	}
	return sameSingleton(a.Singleton, b.Singleton)
}

func (j *judge) vip() {
	v := j.r.VIP
	if v == nil {
		return
	}
	name := "the virtual IP " + strings.Join(v.Addresses, ", ")
	hint := j.hint.anyProcess(config.VIPUnit)
	switch {
	case v.Known != Linearizable && j.r.Etcd.Quorum == No:
		j.add(LevelDegraded, CodeVIPNoHolder, v.Name, "", "no master holds %s while etcd has no quorum: use a master's own address", name)
	case v.Known != Linearizable: // etcd's reason covers it
	case v.Paused:
		j.add(Warning, CodeSingletonPaused, v.Name, j.hint.anywhere("singleton resume "+v.Name), "%s is paused: no master holds it", name)
	case v.Holder == "" || j.silence(&v.Singleton) > 2*v.TTL.Duration()+SilentSlack:
		j.add(LevelDegraded, CodeVIPNoHolder, v.Name, hint, "no master holds %s%s", name, because(j.vipObstacles()))
	case len(j.r.Masters) > 1 && v.Waiting != nil && !slices.ContainsFunc(v.Waiting, func(w string) bool { return !j.outside(w) }):
		j.add(Warning, CodeVIPNoStandby, v.Name, hint, "%s is on %s, and no other master could take it%s", name, v.Holder, because(j.vipObstacles()))
	}
}

// vipObstacles quotes what the masters other than the holder say about the virtual IP.
func (j *judge) vipObstacles() string {
	var said []string
	for _, m := range j.r.Masters {
		for _, p := range m.Processes {
			if p.Name == config.VIPUnit && p.Status != "" && m.Name != j.r.VIP.Holder {
				said = append(said, m.Name+": "+p.Status)
			}
		}
	}
	return strings.Join(said, "; ")
}
