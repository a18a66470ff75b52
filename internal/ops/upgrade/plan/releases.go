package plan

import (
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// newMinor reports whether the upgrade leads to a later minor release. A patch release may fix a vulnerability,
// so nothing that is already true of the cluster holds it up.
func (f *Facts) newMinor() bool { return upgrade.Minor(f.to()) > upgrade.Minor(f.from()) }

// judgeRuntimes refuses a release to which the kubelets could not follow.
func judgeRuntimes(f *Facts, v *verdict) {
	var old []string
	for _, n := range f.Nodes {
		if f.newMinor() && config.RuntimeTooOld(f.to(), n.Runtime) {
			old = append(old, n.Name+" ("+n.Runtime+")")
		}
	}
	if len(old) > 0 {
		v.Add(Error, "first install containerd 2.0 or CRI-O 1.28 there, or a newer one (docs/upgrade.md#upgrade-workers)",
			"Kubernetes %s does not support the container runtime of %s", f.to(), firstFew(old))
	}
}

func warnIfUntested(f *Facts, v *verdict) {
	if why := config.Untested(f.to()); why != "" && f.newMinor() {
		v.Add(Warning, "a newer hactl, or the upgrade on a test cluster first", "%s", why)
	}
}
