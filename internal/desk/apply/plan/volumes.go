package plan

import (
	"fmt"

	"github.com/hactl/hactl/internal/config"
)

// installed returns the cluster.yaml of the lead; nil: there is none.
func (w Input) installed() *config.Cluster { return w.Machines[w.Lead()].Config }

// LosingPods names the machines that take pods now, and will not: those to remove, and masters that become tainted.
func (w Input) LosingPods() (names []string) {
	if w.Prune {
		for _, m := range w.Departed() {
			names = append(names, m.Name)
		}
	}
	if w.taintsMasters() {
		for _, m := range w.Cluster.Masters {
			names = append(names, m.Name)
		}
	}
	return names
}

func (w Input) taintsMasters() bool {
	was := w.installed()
	return was != nil && was.MastersAsNodes == config.MastersSchedulable && w.Cluster.MastersAsNodes != config.MastersSchedulable
}

// warnOfVolumes adds the local volumes of the machines that are removed to the question.
func (p *planner) warnOfVolumes(removed []string) {
	warn := func(format string, args ...any) {
		warning := fmt.Sprintf(format, args...)
		p.note("%s", warning)
		p.Question = "Mind that " + warning + ". " + p.Question
	}
	if p.ClaimsUnknown {
		warn("the cluster does not list its volumes, so local ones on %s cannot be ruled out", Summarize(removed))
	}
	for _, name := range removed {
		if claims := p.Claims[name]; len(claims) > 0 {
			warn("the volumes of %s are on %s and cannot move, so their pods lose them; only the volumes' directories stay on its disk",
				Summarize(claims), name)
		}
	}
}

// noteForApplications names the changes of a running cluster that would fail without a sign.
func (p *planner) noteForApplications() {
	for _, m := range p.Cluster.Masters {
		if claims := p.Claims[m.Name]; len(claims) > 0 && p.taintsMasters() {
			p.warn("the volumes of %s are on %s, which will take no new pods, so theirs cannot start again: keep mastersAsNodes: schedulable",
				Summarize(claims), m.Name)
		}
	}
	was := p.installed()
	if was != nil && p.Cluster.Addons.Storage.KeepDeleted < was.Addons.Storage.KeepDeleted {
		p.warn("the file shortens or removes addons.storage.keepDeleted, which deletes the kept volumes that it no longer covers")
		p.caution("This deletes the kept volumes that addons.storage.keepDeleted no longer covers")
	}
	if was != nil && !was.Addons.LoadBalancer.On() && p.Cluster.Addons.LoadBalancer.On() {
		p.note("addons.loadBalancer needs port %d, TCP and UDP, between the nodes: open it if they have a firewall", config.SpeakerPort)
	}
}
