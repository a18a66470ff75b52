package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// The names of the checks. They never change, because users name them with --ignore.
const (
	CheckPrograms   = "Programs"
	CheckVersion    = "Version"
	CheckEmulation  = "Emulation"
	CheckAPIServers = "APIServers"
	CheckAgents     = "Agents"
	CheckKubelets   = "Kubelets"
	CheckRuntimes   = "Runtimes"
	CheckDeprecated = "DeprecatedAPIs"
	CheckFlags      = "Flags"
	CheckWebhooks   = "Webhooks"
	CheckCluster    = "Cluster"
	CheckBackup     = "Backup"
)

type verdict = finding.Verdict

// The levels of a finding. With an Error, the upgrade is refused.
const (
	Error   = finding.Error
	Warning = finding.Warning
)

type check struct {
	name  string
	judge func(*Facts, *verdict)
}

var checks = []check{
	{CheckPrograms, judgePrograms},
	{CheckVersion, judgeVersion},
	{CheckEmulation, judgeEmulation},
	{CheckAPIServers, judgeServers},
	{CheckAgents, judgeAgents},
	{CheckKubelets, judgeKubelets},
	{CheckRuntimes, judgeRuntimes},
	{CheckDeprecated, judgeDeprecated},
	{CheckFlags, judgeFlags},
	{CheckWebhooks, judgeWebhooks},
	{CheckCluster, judgeCluster},
	{CheckBackup, judgeBackup},
}

// to returns the version of the new binaries, or "" if they are not a complete set.
func (f *Facts) to() string { return f.Programs.Version() }

// newMinor reports whether the upgrade leads to a later minor release. A patch release may fix a vulnerability,
// so nothing that is already true of the cluster holds it up.
func (f *Facts) newMinor() bool { return upgrade.Minor(f.to()) > upgrade.Minor(f.from()) }

func judgePrograms(f *Facts, v *verdict) {
	p := f.Programs
	if len(p.Missing) > 0 {
		v.Add(Error, "--from the directory with all of Kubernetes' binaries for a master", "%s has no %s", p.Path, strings.Join(p.Missing, ", "))
	}
	versions := map[string]bool{}
	for _, program := range p.Programs {
		if program.Problem != "" {
			v.Add(Error, "binaries for this architecture", "%s in %s does not run: %s", program.Name, p.Path, program.Problem)
		}
		versions[program.Version] = true
	}
	if len(versions) > 1 && len(v.Findings) == 0 {
		v.Add(Error, "binaries of one release", "the binaries in %s are of several versions", p.Path)
	}
}

func judgeVersion(f *Facts, v *verdict) {
	to := f.to()
	if to == "" {
		return
	}
	if why := config.Untested(to); why != "" && f.newMinor() {
		v.Add(Warning, "a newer hactl, or the upgrade on a test cluster first", "%s", why)
	}
	told := map[string]bool{}
	for _, s := range f.Servers {
		if s.Version == "" || told[s.Version] {
			continue
		}
		told[s.Version] = true
		err := upgrade.CheckStep(s.Version, to)
		skip, skips := errors.AsType[*upgrade.SkipError](err)
		switch {
		case skips:
			v.Add(Error, "first take the cluster to "+skip.Via,
				"%s runs Kubernetes %s, and the new one is %s: it goes one minor release at a time", s.Master, s.Version, to)
		case err != nil:
			v.Add(Error, "binaries of an official release", "%s: %v", s.Master, err)
		case upgrade.Minor(to) < upgrade.Minor(cmp.Or(f.emulated(), s.Version)):
			v.Add(Warning, "hactl backup save; restore it if the old version cannot read what the new one wrote",
				"%s is older than %s: Kubernetes does not promise that an older minor release reads everything", to, s.Version)
		}
	}
}

func judgeServers(f *Facts, v *verdict) {
	for _, s := range f.Servers {
		if s.Err != nil && !f.Report.IsSpare(s.Master) {
			v.Add(Error, "hactl status", "could not get the version of the API server of %s: %v", s.Master, s.Err)
		}
	}
}

func judgeAgents(f *Facts, v *verdict) {
	for _, s := range f.Servers {
		switch {
		case s.AgentErr == nil:
		case slices.Contains(f.Report.Lost(), s.Master):
			v.Add(Error, "start it; "+f.Report.RemovalHint(s.Master), "%s cannot take part, because its agent is unreachable: %v", s.Master, s.AgentErr)
		default:
			v.Add(Error, "install this hactl there, too, and run hactl bootstrap", "the agent of %s would not take part: %v", s.Master, s.AgentErr)
		}
	}
}

func judgeKubelets(f *Facts, v *verdict) {
	if f.NodesErr != nil {
		v.Add(Error, "hactl status", "could not list the nodes: %v", f.NodesErr)
	}
	judgeSkew(f.Nodes, f.to(), v)
}

// judgeSkew checks that API servers of a version support the nodes' kubelets.
func judgeSkew(nodes []Node, version string, v *verdict) {
	next := upgrade.Minor(version)
	if next == 0 {
		return
	}
	var older, newer []string
	for _, n := range nodes {
		has := upgrade.Minor(n.Kubelet)
		switch {
		case has == 0: // one that never registered
		case has > next:
			newer = append(newer, n.Name+" ("+n.Kubelet+")")
		case has+config.OldKubelets < next:
			older = append(older, n.Name+" ("+n.Kubelet+")")
		}
	}
	if len(newer) > 0 {
		v.Add(Error, "take kubelet back there first", "newer than the new API servers, which Kubernetes does not support: kubelet of %s", firstFew(newer))
	}
	if len(older) > 0 {
		v.Add(Error, fmt.Sprintf("first upgrade kubelet there to v1.%d or newer", next-config.OldKubelets),
			"more than %d minor releases older than the new API servers: kubelet of %s", config.OldKubelets, firstFew(older))
	}
}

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

func judgeDeprecated(f *Facts, v *verdict) {
	to := f.to()
	if to == "" {
		return
	}
	gone := map[string]string{} // by API: the release that removes it
	for _, s := range f.Servers {
		for _, d := range s.Deprecated {
			if d.Removed != "" && semver.Compare("v"+d.Removed, semver.MajorMinor(to)) <= 0 {
				gone[strings.Trim(d.Group+"/"+d.Version, "/")+" "+d.Resource] = d.Removed
			}
		}
	}
	var names []string
	for api, release := range gone {
		names = append(names, api+" (until "+release+")")
	}
	slices.Sort(names)
	if len(names) > 0 {
		v.Add(Error, "grep k8s.io/deprecated /var/log/hactl/audit.log on each master says who; API servers count anew when they start",
			"clients use APIs that %s removes: %s", to, firstFew(names))
	}
}

func judgeFlags(f *Facts, v *verdict) {
	if f.RefusalsErr != nil {
		v.Add(Warning, "the same command again", "the new binaries could not be asked about their flags: %v", f.RefusalsErr)
	}
	for _, r := range f.Refusals {
		fix := "correct apiServer in cluster.yaml first"
		if r.Program != "kube-apiserver" {
			fix = "correct singletons[].extraArgs of " + r.Program + " in cluster.yaml first"
		}
		v.Add(Error, fix, "the new %s does not start with this configuration: %s", r.Program, r.Why)
	}
}

func judgeWebhooks(f *Facts, v *verdict) {
	if f.WebhooksErr != nil {
		v.Add(Warning, "the same command again", "could not list the webhooks: %v", f.WebhooksErr)
	}
	if o := f.Obstacle; o != nil {
		v.Add(Error, o.WayOut(), "new components could not write their own objects when they start: %s", o.Problem())
	}
	for _, w := range f.Webhooks {
		v.Add(Warning, "fix its pods, or delete "+w.Configuration,
			"webhook %s rejects every request: no pod of its service %s is ready", w.Name, w.Service)
	}
}

func judgeCluster(f *Facts, v *verdict) {
	for _, r := range f.Report.Reasons {
		if r.Blocks() {
			v.Add(Error, cmp.Or(r.Hint, "hactl status"), "%s: %s", r.Object, r.Text)
		}
	}
}

// freshBackup is how old the newest backup may be before an upgrade.
const freshBackup = 24 * time.Hour

func judgeBackup(f *Facts, v *verdict) {
	b := f.Report.Backups
	switch {
	case b == nil:
		v.Add(Error, "hactl status, or set etcd.backup.to in cluster.yaml", "no backup is known: etcd does not answer, or backups are turned off")
		return
	case b.Made.IsZero():
		v.Add(Error, "hactl backup save", "there is no backup")
		return
	case f.Time.Sub(b.Made) > freshBackup:
		v.Add(Error, "hactl backup save", "the newest backup is %d hours old", int(f.Time.Sub(b.Made).Hours()))
	}
	if r := b.TestRestore; r == nil || r.Error != "" {
		v.Add(Warning, "hactl backup verify --restore", "no backup was restored as a test")
	}
}

// firstFew returns the first names of a list, and how many more there are.
func firstFew(names []string) string {
	const few = 5
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}
