package plan

import (
	"bytes"
	"slices"

	"github.com/hactl/hactl/internal/config"
)

// masters adds the stages that leave all masters running with c.
func (p *planner) masters(c *config.Cluster) {
	switch {
	case p.Backup != nil:
		p.add(Stage{Together: true, Tasks: p.onMasters(Task{Action: Restore, Config: c, About: "restore " + p.Backup.ID})})
		p.askToRestore()
	case p.lead == "":
		p.add(Stage{Together: true, Tasks: p.onMasters(Task{Action: Bootstrap, Config: c, About: "create the cluster, with Kubernetes " + p.wanted})})
	default:
		p.changeMasters(c)
	}
}

func (p *planner) onMasters(t Task) (tasks []Task) {
	for _, m := range p.machines {
		t.Machine = m.Name
		if m.Master {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func (p *planner) reconfigureAll(c *config.Cluster) []Task {
	return p.onMasters(Task{Action: Reconfigure, Config: c, About: "apply the configuration"})
}

// changeMasters is masters for a cluster that exists. A master that serves changes alone, so that a bad
// configuration stops at the first. Those that do not may need each other for a quorum.
func (p *planner) changeMasters(c *config.Cluster) {
	var starting, serving []Task
	var joining bool
	for _, t := range p.reconfigureAll(c) {
		f := p.Machines[t.Machine]
		if f.DropIns {
			p.note("%s has drop-ins in /etc/hactl/cluster.yaml.d, which override the file", t.Machine)
		}
		switch {
		case p.joined[t.Machine]:
			serving = append(serving, t)
		case !f.inControlPlane():
			t.Action, t.About, joining = JoinMaster, "join the control plane", true
			starting = append(starting, t)
		case !p.Refresh && len(p.joined) == 0 && p.runsWith(t.Machine, c):
		case !p.hasQuorum() || !f.Running || p.moved(t.Machine):
			starting = append(starting, t)
		default:
			serving = append(serving, t)
		}
	}
	upgrades, joins := p.upgrades(), joining || len(p.joined) > 0
	if len(starting)+len(serving)+len(upgrades) > 0 {
		p.refuseBusyMasters(joins)
	}
	changesVersion := p.running != p.wanted || p.upgradeUnderWay()
	if !joins && changesVersion { // the file names the new version, and may need the new hactl
		p.inTurn(1, upgrades...)
		upgrades = nil
	} else if !joins && len(upgrades) > 0 && upgrades[0].Action == UpgradeHactl {
		p.inTurn(1, upgrades[0])
		upgrades = upgrades[1:]
	}
	start := Stage{Together: true, Tasks: starting}
	for _, t := range slices.Concat(starting, serving) {
		if joining && t.Action == Reconfigure {
			start.Share = append(start.Share, t.Machine)
		}
	}
	p.add(start)
	p.inTurn(1, serving...)
	p.inTurn(1, upgrades...)
}

// runsWith reports whether a master has applied all of c.
func (p *planner) runsWith(name string, c *config.Cluster) bool {
	f := p.Machines[name]
	if f.Role == Master && c.MastersAreNodes() && p.retunes(name) { // a repair leaves that out
		return false
	}
	return f.Current && f.Unfinished == "" && same(f.Config, c)
}

// moved reports whether the file gives a master another address than it has.
func (p *planner) moved(name string) bool {
	installed := p.Machines[name].Config
	if installed == nil {
		return false
	}
	old, _ := installed.MasterByName(name)
	now, _ := p.Cluster.MasterByName(name)
	return old.Address != now.Address
}

// same reports whether a master's file says what c does.
func same(installed, c *config.Cluster) bool {
	if installed == nil {
		return false
	}
	a, errA := config.Marshal(installed.AsWritten().WithoutSSH())
	b, errB := config.Marshal(c)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// upgrades returns the upgrades of the control plane, which the lead starts or continues.
func (p *planner) upgrades() (tasks []Task) {
	lead := p.Machines[p.lead]
	underWay := p.upgradeUnderWay()
	pkg, found := p.Packages.newest(Hactl, lead, "")
	behind := slices.ContainsFunc(p.machines, func(m config.Machine) bool {
		f := p.Machines[m.Name]
		return f.inControlPlane() && p.Packages.update(Hactl, f, "") != nil
	})
	switch ofHactl := underWay && p.Upgrade.Kind().OfHactl(); {
	case ofHactl:
		tasks = append(tasks, Task{Machine: p.lead, Action: UpgradeHactl, About: "continue the upgrade of hactl to " + p.Upgrade.To})
	case found && behind && !underWay && !older(pkg.Version, lead.Installed[Hactl]):
		tasks = append(tasks, Task{Machine: p.lead, Action: UpgradeHactl, Packages: []Package{pkg}, About: "upgrade hactl on all masters to " + pkg.Version})
	}
	continues := underWay && !p.Upgrade.Kind().OfHactl() && !p.finalizing()
	if p.running != p.wanted || continues {
		tasks = append(tasks, Task{
			Machine: p.lead, Action: UpgradeKubernetes, Packages: p.Packages.kube(lead, p.wanted), Kubernetes: p.wanted,
			About: "upgrade Kubernetes on all masters, and the add-ons, to " + p.wanted,
		})
	}
	emulates := slices.ContainsFunc(p.machines, func(m config.Machine) bool { return p.Machines[m.Name].Emulated != "" })
	canFinalize := emulates || p.finalizing() || !sameMinor(p.running, p.wanted)
	switch {
	case p.Finalize && canFinalize:
		tasks = append(tasks, Task{Machine: p.lead, Action: Finalize, About: "finalize the upgrade to " + p.wanted})
	case p.served != p.wanted && sameMinor(p.running, p.wanted):
		p.note("the masters emulate %s, and the kubelets stay: hactl apply --finalize goes on, hactl upgrade rollback goes back", p.served)
	case p.served != p.wanted:
		p.note("unless the check Emulation warns of one step, the masters will emulate %s, and the kubelets stay: "+
			"hactl apply --finalize goes on, hactl upgrade rollback goes back", p.served)
	}
	return tasks
}

// finalizing reports whether the second step of a minor upgrade is in progress.
func (p *planner) finalizing() bool {
	return p.Upgrade != nil && p.Upgrade.UnderWay() && p.AwaitsFinalize
}
