package plan

import (
	"slices"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// Hactl has the facts that only an upgrade of hactl itself needs.
type Hactl struct {
	To   string            // the new version
	Runs map[string]string // the version of each master's agent, if it is known
	// Etcd has the versions of etcd that the members run, and EtcdTo is the one in the new hactl.
	Etcd   []string
	EtcdTo string
	// Package is the kind of package from which this master's hactl was installed. It is empty if
	// there was none, or if the other masters get the package, too.
	Package string
}

// The checks that are only for hactl, because it contains etcd and may be installed from a
// package.
const (
	CheckEtcd    = "Etcd"
	CheckPackage = "Package"
)

var hactlChecks = []check{
	{CheckAgents, judgeAgents},
	{CheckEtcd, judgeEtcd},
	{CheckCluster, judgeCluster},
	{CheckBackup, judgeBackup},
	{CheckPackage, judgePackage},
}

func judgePackage(f *Facts, v *verdict) {
	if kind := f.Hactl.Package; kind != "" {
		v.Add(Warning, "--package FILE, with the "+kind+" of this hactl",
			"the other masters only get the binaries; their package managers still list the old version")
	}
}

func judgeEtcd(f *Facts, v *verdict) {
	to := semver.MajorMinor("v" + f.Hactl.EtcdTo)
	told := map[string]bool{}
	for _, version := range f.Hactl.Etcd {
		from := semver.MajorMinor("v" + version)
		if told[from] || from == to {
			continue
		}
		told[from] = true
		switch {
		case semver.Compare(to, from) < 0:
			v.Add(Error, "a hactl of this release or a later one", "its etcd %s does not read the data of etcd %s, which runs", f.Hactl.EtcdTo, version)
		case upgrade.Minor(to+".0") > upgrade.Minor(from+".0")+1 || semver.Major(to) != semver.Major(from):
			v.Add(Error, "first a hactl whose etcd is one minor release later", "etcd goes one minor release at a time, and not from %s to %s", version, f.Hactl.EtcdTo)
		default:
			v.Add(Warning, "hactl backup save", "once all members run etcd %s, only a restore can roll back to %s", f.Hactl.EtcdTo, version)
		}
	}
}

// NewHactl is New for an upgrade of hactl itself.
func NewHactl(f Facts, ignore []string) *Plan {
	p := &Plan{Program: upgrade.ProgramHactl, Cluster: f.Cluster.Name, To: f.Hactl.To, Steps: []Step{}}
	p.runChecks(&f, hactlChecks, ignore)
	order := Order(f.Report)
	for _, name := range order { // if several old versions run, show the first one
		foundOld := p.From != "" && p.From != p.To
		if v := f.Hactl.Runs[name]; v != "" && !foundOld {
			p.From = v
		}
	}
	record := upgrade.NewHactl(p.From, p.To, order, f.Hactl.Runs)
	record.OneWay = slices.ContainsFunc(f.Hactl.Etcd, func(version string) bool {
		return semver.MajorMinor("v"+version) != semver.MajorMinor("v"+f.Hactl.EtcdTo)
	})
	p.setRecord(record)
	return p
}

// CheckIgnoreHactl is CheckIgnore for the checks of NewHactl.
func CheckIgnoreHactl(ignore []string) error { return finding.CheckIgnore(ignore, named(hactlChecks)) }

func named(checks []check) []string {
	var names []string
	for _, c := range checks {
		names = append(names, c.name)
	}
	return names
}
