package plan

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/internal/config"
)

// Kubelets has the versions of the kubelets on a machine; empty: it has no such kubelet. The first of them runs.
type Kubelets struct {
	Own        string // the administrator has installed it
	Downloaded string // hactl has chosen it instead of the package's
	Packaged   string
	// OldHactl means that the machine's hactl cannot download a kubelet.
	OldHactl bool
}

// packagedKubelet returns the version of the package's kubelet, once the packages are installed.
func (f Facts) packagedKubelet(packages []Package) string {
	if i := slices.IndexFunc(packages, func(p Package) bool { return p.Name == Node }); i >= 0 {
		return packages[i].Version
	}
	return cmp.Or(f.Installed[Node], f.Kubelets.Packaged)
}

// kubelet returns the version of the kubelet that the machine runs after a task.
func (f Facts) kubelet(t Task) string {
	return cmp.Or(f.Kubelets.Own, t.Kubelet, f.Kubelets.Downloaded, f.packagedKubelet(t.Packages))
}

// withKubelet makes a task that has its packages give the node the kubelet of the API's version.
func (p *planner) withKubelet(t Task) Task {
	f := p.Machines[t.Machine]
	k, packaged := f.Kubelets, f.packagedKubelet(t.Packages)
	newerPackage := f.Kubelet && older(p.served, packaged) // that is the administrator's choice
	packageFits := packaged == p.served || newerPackage
	switch {
	case k.Own != "" || packaged == "":
	case k.OldHactl && p.Packages.update(Hactl, f, "") == nil:
	case k.Downloaded == "" && packageFits:
	case packaged == p.served:
		t.Kubelet = p.served
	case !p.KeepKubelets:
		t.Kubelet, t.Download = p.served, k.Downloaded != p.served
	}
	return t
}

// nodeUpgrade returns the task that gives a node the newest kubelet that the API allows.
func (p *planner) nodeUpgrade(m config.Machine) Task {
	return p.withKubelet(Task{Machine: m.Name, Action: UpgradeNode, Packages: p.Packages.update(Node, p.Machines[m.Name], p.served)})
}

// nodeLimit returns the newest version of hactl-node that a new node may get; empty: any. If all packages are too new,
// the node still needs their CNI plugins, and downloads its kubelet.
func (p *planner) nodeLimit(f Facts) string {
	if _, found := p.Packages.newest(Node, f, p.served); found || f.Kubelet || p.KeepKubelets {
		return p.served
	}
	return ""
}

// judgeRelease warns of a new minor release that was not tested, and refuses a release that a node's container
// runtime is too old for. What a cluster already runs is no reason to refuse anything.
func (p *planner) judgeRelease() {
	newMinor := p.lead != "" && !sameMinor(p.running, p.wanted)
	newRelease := newMinor || p.lead == ""
	if why := config.Untested(p.wanted); why != "" && newRelease {
		p.note("%s", why)
	}
	gets := map[string]string{}
	for _, t := range p.Tasks() {
		if t.Action == Install || t.Action == UpgradeNode {
			gets[t.Machine] = p.Machines[t.Machine].kubelet(t)
		}
	}
	for _, m := range p.machines {
		f, next := p.Machines[m.Name], gets[m.Name]
		if newMinor {
			next = p.wanted
		}
		alreadyTooOld := f.Role != None && config.RuntimeTooOld(f.kubelet(Task{}), f.Runtime)
		if p.isNode(m) && !alreadyTooOld && !p.AnyRuntime && config.RuntimeTooOld(next, f.Runtime) {
			p.refuse(m.Name, "first install containerd 2.0 or newer there (docs/upgrade.md#upgrade-workers); or --ignore Runtimes",
				"Kubernetes %s does not support its container runtime, %s", next, f.Runtime)
		}
	}
}
