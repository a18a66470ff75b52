package status

import "slices"

// outsiders finds machines that run as masters but are not, for instance because they were
// replaced while they were off. If the configuration names such a machine, the cluster lacks a
// master; others are only known by gossip.
func (j *judge) outsiders() {
	for _, m := range j.r.Masters {
		if m.Outside != "" {
			j.lost[m.Name] = true
			level := LevelDegraded
			if j.isSurplus(m.Name) { // a spare has replaced it
				level = Warning
			}
			j.add(level, CodeMasterOutside, m.Name, j.hint.rejoin(m.Name),
				"%s is not a member of the cluster, so its units are stopped: %s", m.Name, m.Outside)
		}
	}
	var seen []string
	for _, m := range j.r.Masters {
		for _, p := range m.Peers {
			here := p.State == "alive" || p.State == "suspect"
			if !here || !j.outside(p.Name) || slices.Contains(seen, p.Name) || j.r.isMaster(p.Name) {
				continue
			}
			seen = append(seen, p.Name)
			j.add(Warning, CodeMasterOutside, p.Name, j.hint.rejoin(p.Name),
				"%s (%s) runs as a master, but is not one: it was removed or replaced", p.Name, p.Address)
		}
	}
}

// outside reports whether etcd itself says that the machine called name has no member.
func (j *judge) outside(name string) bool { return j.r.Etcd.Membership == Yes && !j.r.isMember(name) }

func (r *Report) isMember(name string) bool {
	return slices.ContainsFunc(r.Etcd.Members, func(e Member) bool { return e.Name == name })
}

func (r *Report) isMaster(name string) bool {
	return slices.ContainsFunc(r.Masters, func(m Master) bool { return m.Name == name })
}
