package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

// member returns the etcd member of a machine.
func (w Input) member(name string) (status.Member, bool) {
	if w.Status != nil {
		for _, m := range w.Status.Etcd.Members {
			if m.Name == name {
				return m, true
			}
		}
	}
	return status.Member{}, false
}

// votes reports whether a machine is a healthy voter, which the cluster's tolerance depends on.
func (w Input) votes(name string) bool {
	m, _ := w.member(name)
	return m.Reachable && m.Role != status.RoleLearner
}

// replaceMasters removes the healthy masters that the file no longer has, each after its successor has joined.
// Until a master is removed it stays in the others' cluster.yaml, where an interrupted run finds it again; final
// is the file without them. If there are too few successors, or no room for one, the cluster may come to tolerate
// fewer failures than now. Then it returns the lowest number of voters, and otherwise 0.
func (p *planner) replaceMasters(leaving []config.Master, final *config.Cluster) (fewest int) {
	seated, ailing, fresh := p.seats()
	join := func(name string) {
		seated = append(seated, name)
		p.joinBeside(name, p.interim(final, seated, leaving))
	}
	if len(leaving) > 0 {
		for _, name := range ailing { // etcd accepts no other member while these are down
			join(name)
		}
	}
	for len(leaving) > 0 {
		voters := len(seated) + len(leaving)
		// A removal costs nothing at an even number of voters, and there is no such number above MaxMasters.
		if len(fresh) >= len(leaving) && voters+1 < config.MaxMasters {
			join(fresh[0])
			fresh = fresh[1:]
			continue
		}
		p.inTurn(1, p.removal(leaving[0].Name))
		leaving = leaving[1:]
		if fewest > 0 || majority.Tolerates(voters-1) < majority.Tolerates(voters) {
			fewest = min(voters-1, cmp.Or(fewest, voters))
		}
	}
	return fewest
}

// seats divides the masters that are to be members into those that vote, those that have begun to join or must
// join again, and new masters.
func (p *planner) seats() (seated, ailing, fresh []string) {
	for _, m := range p.Cluster.Masters {
		f := p.Machines[m.Name]
		_, counted := p.member(m.Name)
		switch {
		case p.Skipped[m.Name] != "":
			if counted {
				seated = append(seated, m.Name)
			}
		case p.votes(m.Name) && f.Unfinished == "":
			seated = append(seated, m.Name)
		case counted || f.Role == Master:
			ailing = append(ailing, m.Name)
		case !m.Spare:
			fresh = append(fresh, m.Name)
		}
	}
	free := max(0, p.Cluster.Seats()-len(seated)-len(ailing)) // a spare may have taken a seat
	return seated, ailing, fresh[:min(free, len(fresh))]
}

// interim returns final with the masters that the cluster has at one moment of a replacement. It has a seat for
// each member and no more, so that the machine that joins gets a seat, and no spare does.
func (p *planner) interim(final *config.Cluster, seated []string, leaving []config.Master) *config.Cluster {
	c := *final
	c.Masters = nil
	for _, m := range final.Masters {
		_, counted := p.member(m.Name)
		role := p.Machines[m.Name].Role
		m.Spare = !counted && role != Master && !slices.Contains(seated, m.Name)
		if !m.Spare || role == Spare {
			c.Masters = append(c.Masters, m)
		}
	}
	for _, m := range leaving {
		m.Spare = false
		c.Masters = append(c.Masters, m)
	}
	return &c
}

// joinBeside adds the stage in which one master joins while others have yet to leave.
func (p *planner) joinBeside(name string, c *config.Cluster) {
	s := Stage{Tasks: []Task{{Machine: name, Action: JoinMaster, Config: c, About: "join the control plane"}}}
	for _, m := range c.Masters {
		isMember := p.Machines[m.Name].inControlPlane() || p.joined[m.Name]
		if m.Name != name && isMember {
			s.Share = append(s.Share, m.Name)
		}
	}
	p.add(s)
	p.joined[name] = true
}

// askToRemove sets the question for the machines that are removed. fewest is what replaceMasters has returned.
func (p *planner) askToRemove(fewest int) {
	var names []string
	for _, t := range p.Tasks() {
		if t.Action == Remove || t.Action == Forget {
			names = append(names, t.Machine)
		}
	}
	if len(names) == 0 {
		return
	}
	p.Question = fmt.Sprintf("Remove %s from cluster %s, and erase their data?", strings.Join(names, ", "), p.Cluster.Name)
	if fewest > 0 {
		warning := fmt.Sprintf("the number of masters falls to %d, of which %d may fail", fewest, majority.Tolerates(fewest))
		p.note("%s", warning)
		p.Question = strings.TrimSuffix(p.Question, "?") + ", although " + warning + "?"
	}
	p.warnOfVolumes(names)
}

// installedEntry returns a departed master's entry in the cluster.yaml of the others.
func (p *planner) installedEntry(m config.Machine) config.Master {
	for _, other := range p.Cluster.Masters {
		if c := p.Machines[other.Name].Config; c != nil {
			if entry, found := c.WithoutSSH().MasterByName(m.Name); found {
				return entry
			}
		}
	}
	return config.Master{Name: m.Name, Address: m.Address}
}
