package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// joinWorkers joins new workers, and again those that do not work, or have a new hactl.
// If others are to be removed, these must be there for their pods.
func (p *planner) joinWorkers(replace bool) {
	s := Stage{Optional: !replace}
	networkFollows := !p.Cluster.Addons.Network.Enabled && len(p.Cluster.Addons.Own) > 0 && p.Backup == nil
	for _, m := range p.machines {
		f, t := p.Machines[m.Name], Task{Machine: m.Name, Action: JoinWorker}
		switch {
		case m.Master:
			continue
		case f.Role == None || f.Left:
			t.About = "join as a worker"
		case p.Backup != nil:
			t.About = "connect to the restored cluster"
		case p.needsUpgrade(m) && slices.Contains(p.Rejoin, m.Name): // the upgrade needs its certificate
			t.About = "join again"
		case p.needsUpgrade(m) || p.Packages.update(Hactl, f, "") != nil:
			continue
		case p.retunes(m.Name) && f.CannotTune && p.Cluster.TuningOf(m.Name).Digest() != "":
			p.refuse(m.Name, "--packages DIR with a newer hactl", "its hactl is too old for kubelet and sysctls")
			continue
		case f.CannotTune && p.Cluster.HasCloud():
			p.refuse(m.Name, "--packages DIR with a newer hactl", "its hactl is too old for cloudProvider")
			continue
		case p.retunes(m.Name) && !f.CannotTune && !slices.Contains(p.Rejoin, m.Name):
			t.About = "apply kubelet and sysctls"
			p.inTurn(1, t) // so that wrong settings stop at the first node
			continue
		case !f.Current || p.Refresh:
			t.About = "join again"
		default:
			continue
		}
		t.BeforeNetwork = networkFollows && !replace
		s.Tasks = append(s.Tasks, t)
	}
	p.add(s)
}

// retunes reports whether a node runs with other settings for its kubelet and its kernel than the file has.
func (p *planner) retunes(name string) bool {
	return p.Machines[name].Tuning != p.Cluster.TuningOf(name).Digest()
}

func (p *planner) isNode(m config.Machine) bool { return !m.Master || p.Cluster.MastersAreNodes() }

// needsUpgrade reports whether a node gets another kubelet, or was interrupted at that.
func (p *planner) needsUpgrade(m config.Machine) bool {
	f := p.Machines[m.Name]
	own, _ := p.maintenance(m.Name)
	fits := f.Installed[Node] != "" && !older(p.served, f.Installed[Node])
	t := p.nodeUpgrade(m)
	awaitsRestart := f.OldKubelet && fits
	return own || awaitsRestart || t.Packages != nil || f.kubelet(t) != f.kubelet(Task{})
}

// upgradeNodes takes the masters one at a time, then the workers in batches. Those that an earlier run left
// drained come first.
func (p *planner) upgradeNodes() {
	var drained, masters, workers []Task
	for _, m := range p.machines {
		f := p.Machines[m.Name]
		idleSpare := m.Master && f.Role == Spare
		if p.Backup != nil || f.Role == None || f.Left || idleSpare || !p.isNode(m) {
			continue
		}
		t := p.nodeUpgrade(m)
		p.noteIfBehind(t)
		if !m.Master {
			t.Packages = append(p.Packages.update(Hactl, f, ""), t.Packages...)
		}
		t.About = "drain, " + strings.TrimPrefix(describe(t.Packages)+", ", ", ") + "restart the kubelet"
		if t.Download {
			t.About = "download kubelet " + t.Kubelet + ", " + t.About
		}
		switch own, _ := p.maintenance(m.Name); {
		case own:
			drained = append(drained, t)
		case p.needsUpgrade(m) && m.Master:
			masters = append(masters, t)
		case p.needsUpgrade(m):
			workers = append(workers, t)
		case t.Packages != nil: // only hactl, which pods do not notice
			t.Action, t.About = JoinWorker, describe(t.Packages)+", join again"
			workers = append(workers, t)
		}
	}
	batch := cmp.Or(p.Batch, max(1, len(p.Cluster.Workers)/10))
	if slices.ContainsFunc(workers, func(t Task) bool { return p.retunes(t.Machine) }) {
		batch = 1
	}
	p.inTurn(batch, drained...)
	p.inTurn(1, masters...)
	p.inTurn(batch, workers...)
	if len(p.behind) > 0 {
		p.note("the kubelet of %s stays older than %s: it is the machine's own, --keep-kubelets is set, or hactl there is too old to download one",
			Summarize(p.behind), p.served)
	}
}

func (p *planner) noteIfBehind(t Task) {
	if version := p.Machines[t.Machine].kubelet(t); version != "" && older(version, p.served) && !slices.Contains(p.behind, t.Machine) {
		p.behind = append(p.behind, t.Machine)
	}
}

// Summarize lists the first names.
func Summarize(names []string) string {
	if len(names) > 5 {
		return strings.Join(names[:5], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}

// removals sorts the departed machines. The tasks in first precede all else: they are for masters that have no
// vote to lose, and for machines whose address is reused. The leaving masters wait for their successors, and the
// tasks in last until new workers can take the pods.
func (p *planner) removals() (first []Task, leaving []config.Master, last []Task) {
	taken := map[string]bool{}
	for _, m := range p.Cluster.Machines() {
		taken[m.Address] = true
	}
	var staying []string
	for _, m := range p.Departed() {
		inTheWay := m.Master || taken[m.Address]
		switch {
		case !p.Prune && inTheWay:
			p.refuse(m.Name, "--prune removes it; or put it back into the file", "it is in the cluster, and not in the file")
		case !p.Prune:
			staying = append(staying, m.Name)
		case m.Master && p.votes(m.Name):
			leaving = append(leaving, p.installedEntry(m))
		case inTheWay:
			first = append(first, p.removal(m.Name))
		default:
			last = append(last, p.removal(m.Name))
		}
	}
	if len(staying) > 0 {
		p.note("not in the file, but kept in the cluster: %s; --prune removes them", Summarize(staying))
	}
	return first, leaving, last
}

func (p *planner) removal(name string) Task {
	f := p.Machines[name]
	ours := f.Name == name && f.Cluster == p.Cluster.Name && related(f.CA, p.Machines[p.lead].CA)
	member, _ := p.member(name)
	activeMaster := f.Role == Master && !f.Left
	needsQuorum := !ours || activeMaster
	switch {
	case needsQuorum && !p.hasQuorum():
		p.refuse(name, "hactl status; docs/disaster.md", "it cannot be removed from a cluster without a quorum")
	case ours:
		return Task{Machine: name, Action: Remove, About: "drain, leave the cluster, reset"}
	case member.Reachable:
		p.refuse(name, "hactl leave on it; then the same command", "its etcd member runs, but ssh does not lead to it")
	}
	return Task{Machine: name, Action: Forget, About: "remove what the cluster knows of it, once its node is not ready; the machine is not touched"}
}

// kept returns the departed workers that stay in the masters' cluster.yaml when the tasks have run. That is
// how a later run with Prune finds them.
func (p *planner) kept(removed []Task) (workers []config.Worker) {
	for _, m := range p.Departed() {
		if m.Master || slices.ContainsFunc(removed, func(t Task) bool { return t.Machine == m.Name }) {
			continue
		}
		for _, master := range p.Cluster.Masters {
			if c := p.Machines[master.Name].Config; c != nil {
				if w, found := c.WithoutSSH().WorkerByName(m.Name); found {
					workers = append(workers, w)
					break
				}
			}
		}
	}
	return workers
}
