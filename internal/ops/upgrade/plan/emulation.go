package plan

import (
	"cmp"
	"slices"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// from returns the oldest version that an API server runs; empty: unknown.
func (f *Facts) from() (oldest string) {
	for _, s := range f.Servers {
		older := oldest == "" || semver.Compare(s.Version, oldest) < 0
		if s.Version != "" && older {
			oldest = s.Version
		}
	}
	return oldest
}

// emulated returns the older minor release that a master emulates now; empty: none does.
func (f *Facts) emulated() string {
	for _, s := range f.Servers {
		if s.Emulation == nil {
			continue
		}
		if v := s.Emulation.Version(); v != "" && upgrade.Minor(v) < upgrade.Minor(cmp.Or(s.Version, f.from())) {
			return v
		}
	}
	return ""
}

// finalizesFirst reports whether the new version is too far from the emulated one.
func (f *Facts) finalizesFirst() bool {
	return f.emulated() != "" && upgrade.Minor(f.to()) > upgrade.Minor(f.emulated())+1
}

// emulates returns the upgrade's Record.Emulates. whyNot says why it takes one step, if two were wanted.
func (f *Facts) emulates() (version, whyNot string) {
	switch {
	case f.Final:
		return "", ""
	case f.emulated() != "" && !f.finalizesFirst(): // only a finalization ends it
		return f.emulated(), ""
	case !f.TwoSteps || f.from() == "" || upgrade.Minor(f.to()) <= upgrade.Minor(f.from()):
		return "", ""
	}
	if why := f.againstEmulation(); why != "" {
		return "", why
	}
	return f.from(), ""
}

func (f *Facts) againstEmulation() string {
	old := upgrade.Minor(f.from())
	for _, s := range f.Servers {
		switch {
		case s.Emulation == nil && s.AgentErr == nil:
			return "the hactl of " + s.Master + " is too old"
		case upgrade.Minor(s.Version) > old:
			return s.Master + " already runs " + s.Version
		}
	}
	if i := slices.IndexFunc(f.Nodes, func(n Node) bool { return upgrade.Minor(n.Kubelet) > old }); i >= 0 {
		return "the kubelet of " + f.Nodes[i].Name + " is already " + f.Nodes[i].Kubelet
	}
	if f.Cluster.APIServer.ExtraArgs[kube.EmulateFlag] != "" ||
		slices.ContainsFunc(f.Cluster.Singletons, func(s config.Singleton) bool { return s.ExtraArgs[kube.EmulateFlag] != "" }) {
		return "extraArgs set " + kube.EmulateFlag
	}
	return ""
}

func judgeEmulation(f *Facts, v *verdict) {
	if _, why := f.emulates(); why != "" {
		v.Add(Warning, "change that first, or hactl backup save", "the upgrade takes one step, without a safe rollback, because %s", why)
	}
	if f.finalizesFirst() {
		v.Add(Warning, "hactl upgrade finalize, to see that step by itself", "the upgrade from %s is finalized first, which ends its rollback", f.emulated())
	}
	for _, s := range f.Servers {
		if f.Final && s.Version != "" && f.to() != "" && s.Version != f.to() {
			v.Add(Error, "hactl upgrade apply --from DIR, for one version on all masters", "%s runs Kubernetes %s, and this master %s", s.Master, s.Version, f.to())
		}
	}
}

// newFinal plans the second step of an upgrade. If none awaits it, it only matters that all masters have said so.
func newFinal(f *Facts, ignore []string) *Plan {
	p := &Plan{Cluster: f.Cluster.Name, From: cmp.Or(f.emulated(), f.to()), To: f.to(), Final: true, Steps: []Step{}}
	if f.emulated() == "" {
		p.runChecks(f, []check{{CheckAPIServers, judgeServers}, {CheckAgents, judgeAgents}}, ignore)
	} else {
		p.runChecks(f, checks, ignore)
	}
	hasSteps := p.Ready || p.From != p.To
	if record, err := upgrade.NewFinal(p.From, p.To, Order(f.Report)); err == nil && hasSteps {
		p.setRecord(record)
	}
	return p
}

// Remaining returns the plan of what is left of a finalization.
func Remaining(cluster string, r upgrade.Record) *Plan {
	p := &Plan{Cluster: cluster, From: r.From, To: r.To, Final: true, Ready: true, Steps: []Step{}, Findings: finding.List{}, Passed: []string{}}
	p.setRecord(r)
	return p
}
