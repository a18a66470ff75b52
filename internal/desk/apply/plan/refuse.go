package plan

import (
	"errors"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/pki"
)

// Fault is an error of one machine.
type Fault struct {
	Machine string
	Err     error
}

func (f *Fault) Error() string { return f.Machine + ": " + f.Err.Error() }

// Unwrap returns the cause.
func (f *Fault) Unwrap() error { return f.Err }

func (p *planner) refuse(machine, hint, format string, args ...any) {
	p.faults = append(p.faults, &Fault{machine, exitcode.Errorf(exitcode.Refused, format, args...).WithHint("%s", hint)})
}

func (p *planner) err() error { return errors.Join(p.faults...) }

const resetHint = "correct the file; or, if nobody needs what is on that machine: hactl reset there"

// refuseStrangers refuses machines that are not what the file takes them for.
func (p *planner) refuseStrangers() {
	witness, ca := p.lead, p.Machines[p.lead].CA
	if p.Backup != nil {
		witness, ca = "the backup", p.Backup.CA
	}
	seen := map[string]string{}
	for _, m := range p.machines {
		f := p.Machines[m.Name]
		twin := seen[f.BootID]
		seen[f.BootID] = m.Name
		switch {
		case twin != "" && f.BootID != "":
			p.refuse(m.Name, "correct its address, or ssh.host", "ssh leads to the same machine as for %s", twin)
		case !f.Systemd:
			p.refuse(m.Name, "docs/install.md lists the supported hosts", "systemd does not run there")
		case f.Role == None && m.Master && p.votes(m.Name):
			p.refuse(m.Name, "correct its address; to replace that master, give the new one another name, and add --prune",
				"it is empty, but the cluster's master of this name runs on another machine")
		case f.Role == None:
		case f.Cluster != p.Cluster.Name:
			p.refuse(m.Name, resetHint, "it is a %s of another cluster, %s", f.Role, plain.Word(f.Cluster))
		case witness == "" && !f.Left:
			p.refuse(m.Name, "hactl apply --restore BACKUP --identity KEY; for a new cluster, first hactl reset there",
				"it is a %s of cluster %s, and none of the masters in the file has that cluster", f.Role, f.Cluster)
		case len(ca) > 0 && len(f.CA) > 0 && !related(f.CA, ca):
			p.refuse(m.Name, resetHint, "it has other keys than %s: these are two clusters of the same name", witness)
		case f.Name != m.Name || m.Master == (f.Role == Worker):
			p.refuse(m.Name, resetHint, "it is the cluster's %s %s", f.Role, plain.Word(f.Name))
		case f.Left && m.Master, f.Unfinished == journal.CommandLeave, f.Unfinished == journal.CommandReset:
			p.refuse(m.Name, "take it out of the file, and add --prune; or hactl reset there, and it joins again", "it has left the cluster, or begun to")
		case f.Unfinished == journal.CommandRestore && p.Backup == nil:
			p.refuse(m.Name, "hactl apply --restore, with the same backup; or hactl restore --undo there", "a restore was interrupted")
		}
	}
	if p.Backup != nil && p.Backup.Cluster != p.Cluster.Name {
		p.refuse(p.Cluster.Masters[0].Name, "a cluster keeps its name: hactl backup config prints its file",
			"the backup is of cluster %s", plain.Word(p.Backup.Cluster))
	}
}

func related(a, b []byte) bool { return pki.Related(a, b) || pki.Related(b, a) }

// refuseBusyMasters refuses changes of a control plane that is not ready for them.
func (p *planner) refuseBusyMasters(joins bool) {
	for _, m := range p.machines {
		if _, other := p.maintenance(m.Name); other {
			p.refuse(m.Name, "hactl maintenance end "+m.Name, "it is in maintenance")
		}
	}
	underWay, lead := p.upgradeUnderWay(), p.Machines[p.lead]
	rollsBack := underWay && p.Upgrade.Kind().IsRollback()
	toOtherVersion := underWay && !p.Upgrade.Kind().OfHactl() && p.Upgrade.To != p.wanted
	switch {
	case p.Status == nil && lead.Running: // a cluster without a quorum has a status, too
		p.refuse(p.lead, "hactl status there", "it does not report the cluster's status")
	case underWay && p.Upgrade.Paused != nil:
		p.refuse(p.lead, "hactl upgrade apply continues it", "%s has paused the upgrade", plain.Text(p.Upgrade.Paused.By))
	case rollsBack || toOtherVersion:
		p.refuse(p.lead, "hactl upgrade status", "the masters are on their way to %s", plain.Word(p.Upgrade.To))
	case underWay && p.finalizing() && !p.Finalize:
		p.refuse(p.lead, "hactl apply --finalize", "the upgrade to %s is partly finalized", p.wanted)
	case older(p.wanted, p.running):
		p.refuse(p.lead, "write "+p.running+" into the file; or hactl upgrade rollback",
			"it runs Kubernetes %s, and the file names the older %s", p.running, p.wanted)
	case joins && underWay && !p.Upgrade.Kind().OfHactl():
		p.refuse(p.lead, "first finish it: hactl upgrade status, docs/upgrade.md#if-an-upgrade-stops", "masters cannot join during an upgrade")
	case joins && p.running != p.wanted:
		p.refuse(p.lead, "first apply the file with kubernetes.version: "+p.running, "masters cannot join during an upgrade")
	case joins && !p.hasQuorum() && lead.Running && lead.Unfinished == "":
		p.refuse(p.lead, "hactl status; docs/disaster.md", "the cluster has no quorum, so no master can join it")
	}
}

// unpacked is how many times its size a file needs, together with what it contains.
const unpacked = 5

func (p *planner) refuseFullDisks() {
	needs, restores := map[string]int64{}, false
	for _, t := range p.Tasks() {
		for _, pkg := range t.Packages {
			needs[t.Machine] += pkg.Size * unpacked
		}
		for _, archive := range t.Images {
			needs[t.Machine] += archive.Size
		}
		if t.Action == Restore {
			needs[t.Machine] += p.Backup.Size
			restores = true // that is worth an eviction
		}
	}
	for _, m := range p.machines {
		free, where := p.Machines[m.Name].Free, ""
		if room := p.Machines[m.Name].Room; room != nil && *room < free && !restores {
			free, where = max(0, *room), " above the kubelet's eviction threshold"
		}
		if free < needs[m.Name] {
			p.refuse(m.Name, "make room there: df -h /var/cache /usr",
				"its disk has %v free%s, and needs %v", config.Size(free>>20<<20), where, config.Size((needs[m.Name]>>20+1)<<20))
		}
	}
}
