package plan

import (
	"slices"

	"github.com/hactl/hactl/internal/config"
)

// adopt adds the stages of a step of hactl adopt. Workers stay kubeadm's.
func (p *planner) adopt() {
	p.machines = slices.DeleteFunc(p.machines, func(m config.Machine) bool { return !m.Master })
	underWay, taken := false, true
	for _, m := range p.machines {
		f := p.Machines[m.Name]
		underWay = underWay || f.Adopting
		taken = taken && f.Role == Master
		if f.Kubeadm == "" && !f.Adopting && f.Role != Master {
			p.refuse(m.Name, "list only kubeadm's masters; add others after --adopt commit", "kubeadm runs no API server there")
		}
	}
	together := func(t Task) { p.add(Stage{Together: true, Tasks: p.onMasters(t)}) }
	switch c := p.config(p.wanted, nil); {
	case len(p.machines) == 0: // all are refused
	case p.Adopt == AdoptPlan:
		p.machines = p.machines[:1]
		p.install()
		together(Task{Action: AdoptPlan, About: "read kubeadm's cluster"})
	case p.Adopt != AdoptUndo && taken && !underWay: // committed
	case p.Adopt == AdoptApply:
		p.install()
		p.add(Stage{Tasks: p.onMasters(Task{Action: AdoptCheck, Config: c, About: "check that it can be taken over"})})
		together(Task{Action: AdoptApply, Config: c, About: "take it over from kubeadm"})
	case p.Adopt == AdoptCommit && !underWay:
		p.refuse(p.machines[0].Name, "hactl apply --adopt apply", "hactl has not taken it over")
	case p.Adopt == AdoptCommit:
		together(Task{Action: AdoptCommit, About: "give up the way back; from Kubernetes 1.34 on, encrypt the Secrets"})
		p.Question = "After this, kubeadm cannot have cluster " + p.Cluster.Name + " back. Commit?"
	case underWay || taken: // after a commit, the masters refuse
		together(Task{Action: AdoptUndo, About: "give it back to kubeadm"})
	}
}

// refuseKubeadm keeps all but adopt away from masters that are, or may again become, kubeadm's.
func (p *planner) refuseKubeadm() {
	for _, m := range p.machines {
		switch f := p.Machines[m.Name]; {
		case f.Adopting:
			p.refuse(m.Name, "hactl apply --adopt apply, commit or undo", "its adoption is neither committed nor undone")
		case f.Kubeadm != "" && f.Role == None:
			p.refuse(m.Name, "to take that cluster over: hactl apply --adopt plan (docs/adopt.md)", "it is a master of a kubeadm cluster")
		}
	}
}
