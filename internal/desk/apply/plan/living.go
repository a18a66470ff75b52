package plan

import (
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
)

// LiveAPIServer says that an API server has answered. It proves that a cluster lives; nothing proves the opposite.
type LiveAPIServer struct {
	Worker     string   // the machine that it has answered; empty: it was the administrator's
	Kubeconfig string   // on the administrator's machine, the file that leads to it
	Replaced   bool     // apply is going to write that file
	CA         []byte   // of that file
	Addresses  []string // the API server is at one of them
}

// refuseRunningCluster refuses to create or restore a cluster while a cluster runs on masters that the file does not list.
// The new cluster would take the old cluster's workers and kubeconfig.
func (p *planner) refuseRunningCluster() {
	keepsCluster := p.Backup == nil && p.lead != ""
	if p.Adopt != "" || keepsCluster {
		return
	}
	hint := "to replace masters, keep one of the old ones in the file until the others are replaced; for a second cluster, choose another name or --kubeconfig"
	if p.Cluster.IsPractice() {
		hint = "that is an earlier practice copy: run hactl reset --force on its masters"
	} else if p.Backup != nil {
		hint = "to try the backup beside it, add --practice; to roll it back, list its masters; to give it up, switch its masters off"
	}
	for _, s := range p.LiveAPIServers {
		at := plain.Text(Summarize(s.Addresses))
		switch {
		case slices.ContainsFunc(p.machines, func(m config.Machine) bool {
			return p.Machines[m.Name].Role == Master && slices.Contains(s.Addresses, m.Address)
		}):
		case s.Worker != "":
			p.refuse(s.Worker, hint, "cluster %s is alive: this worker reaches it, through %s", p.Cluster.Name, at)
		case s.Replaced, p.Backup == nil && p.Prune, p.Backup != nil && related(s.CA, p.Backup.CA):
			p.refuse(p.Cluster.Masters[0].Name, hint, "cluster %s is alive on other masters: %s reaches it at %s", p.Cluster.Name, s.Kubeconfig, at)
			return
		}
	}
}

// refuseMixedPractice keeps a practice copy and a real cluster apart.
func (p *planner) refuseMixedPractice() {
	practice := p.Cluster.IsPractice()
	if practice && len(p.Without) > 0 {
		p.refuse(p.Without[0], "take it out of the file",
			"--without leaves it unchecked, and a practice copy would contact it even if it is a master of the real cluster")
	}
	for _, m := range p.machines {
		switch f := p.Machines[m.Name]; {
		case !practice && f.Role != None && f.Config.IsPractice():
			p.refuse(m.Name, "the same command with --restore and --practice; to use the machine otherwise: hactl reset --force there",
				"it is a master of a practice copy")
		case practice && f.Role != None && !f.Config.IsPractice():
			p.refuse(m.Name, "list empty machines as the masters", "it is a %s of the real cluster %s", f.Role, plain.Word(f.Cluster))
		case practice && p.Backup != nil && slices.Contains(p.Backup.Masters, m.Address):
			p.refuse(m.Name, "give it an address that the real cluster does not use",
				"%s is a master's address in the backup, where the real workers would find the copy", m.Address)
		}
	}
}

// askToRestore asks before a restore discards data, or leaves masters behind that may still run.
func (p *planner) askToRestore() {
	elsewhere := slices.DeleteFunc(slices.Clone(p.Backup.Masters), func(address string) bool {
		return slices.ContainsFunc(p.machines, func(m config.Machine) bool { return m.Address == address })
	})
	switch {
	case slices.ContainsFunc(p.machines, func(m config.Machine) bool { return p.Machines[m.Name].Role == Master }):
		what := "cluster "
		if p.Cluster.IsPractice() {
			what = "the practice copy of "
		}
		p.Question = "Return " + what + p.Cluster.Name + " to " + p.Backup.ID + "? Everything written since is lost."
	case len(elsewhere) > 0 && !p.Cluster.IsPractice():
		doubt := fmt.Sprintf("the backup's masters at %s do not answer, which does not prove that they are off", plain.Text(Summarize(elsewhere)))
		p.note("%s; keep them disconnected", doubt)
		p.Caution = "Move the workers and the kubeconfig of " + p.Cluster.Name + " to the restored cluster, although " + doubt + "?"
	}
}
