package preflight

import (
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/ops/finding"
)

// Finding is one problem of the machine.
type Finding = finding.Finding

type verdict = finding.Verdict

// The levels of a Finding, and the name for all checks. With an Error, the machine must not
// become a master.
const (
	Error   = finding.Error
	Warning = finding.Warning
	All     = finding.All
)

// Limits.
const (
	// SkewWarning is the clock difference from which etcd's members warn (rafthttp's
	// maxClockDrift).
	SkewWarning = time.Second
	// SkewError is the tolerance for times in Kubernetes' tokens (go-jose's DefaultLeeway): beyond
	// it, API servers reject each other's tokens.
	SkewError = time.Minute
	// FsyncWarning is etcd's own recommendation for the 99th percentile of
	// wal_fsync_duration_seconds (etcd.io, FAQ, "What does the etcd warning 'failed to send out
	// heartbeat on time' mean?").
	FsyncWarning = 10 * time.Millisecond
	// FsyncError is one default heartbeat: a leader with such a disk loses its leadership again
	// and again.
	FsyncError = 100 * time.Millisecond
	// MinMemory is 2 GB as reported by the kernel, which keeps some for itself (kubeadm's 1700
	// MB). An idle master needs about 600 MB.
	MinMemory = 1700 << 20
	// OpenFilesWarning and OpenFilesError are limits for the files that a unit can open: a
	// connection through the balancer needs two, and up to four more for its pipes.
	OpenFilesWarning = 65536
	OpenFilesError   = 4096
)

// Names of the checks. Every port has its own, such as Port-6443.
const (
	CheckConfig     = "Config"
	CheckName       = "Name"
	CheckAddress    = "Address"
	CheckRoot       = "Root"
	CheckKernel     = "Kernel"
	CheckSystemd    = "Systemd"
	CheckDBus       = "DBus"
	CheckLocalPorts = "LocalPorts"
	CheckOld        = "OldInstallation"
	CheckToken      = "Token"
	CheckPrograms   = "Programs"
	CheckKubernetes = "KubernetesVersion"
	CheckFlags      = "KubernetesFlags"
	CheckCgroups    = "Cgroups"
	CheckFsync      = "DiskFsync"
	CheckSpace      = "DiskSpace"
	CheckFiles      = "FileLimit"
	CheckFirewall   = "Firewall"
	CheckSkew       = "TimeSkew"
	CheckClock      = "TimeSync"
	CheckMemory     = "Memory"
	CheckCPU        = "CPU"
	CheckSwap       = "Swap"
	CheckKubelet    = "Kubelet"
	CheckForwarding = "Forwarding"
	CheckRuntime    = "Runtime"
	CheckPlugins    = "CNIPlugins"
	CheckKubeProxy  = "KubeProxy"
	CheckModules    = "Modules"
	CheckResolver   = "Resolver"
	CheckFencing    = "Fencing"
	CheckPackages   = "Packages"
	portPrefix      = "Port-"
)

// scope says where a check runs.
type scope int

const (
	nowhere    scope = 0
	onMaster   scope = 1
	onNode     scope = 2
	withAddons scope = 4 // on a node, once the cluster's add-ons are known
)

func (s scope) onlyIf(applies bool) scope {
	if applies {
		return s
	}
	return nowhere
}

// check is one check of the report.
type check struct {
	name  string
	scope scope
	void  func(*Facts) string // says why the check cannot be done; nil or empty: it can
	judge func(*Facts, *verdict)
}

// allChecks is the table of checks, in the order of the report. Those on which others depend come first. A name
// has two rows if masters and nodes are judged differently. w has a node's own facts, and is zero for a master.
func allChecks(w worker) []check {
	return []check{
		{CheckConfig, onMaster, nil, judgeConfig},
		{CheckName, onMaster, withoutConfig, judgeName},
		{CheckAddress, onMaster, withoutMaster, judgeAddress},
		{CheckRoot, onMaster | onNode, nil, judgeRoot},
		{CheckKernel, onMaster, nil, judgeKernel},
		{CheckSystemd, onMaster | onNode, nil, judgeSystemd},
		{CheckDBus, onMaster | onNode, withoutSystemd, judgeDBus},
		{portPrefix, onMaster, withoutMaster, judgePorts}, // stands for the checks of all ports
		{portPrefix, onNode, nil, w.judgePorts},
		{CheckLocalPorts, onMaster, withoutMaster, judgeLocalPorts},
		{CheckOld, onMaster, nil, judgeOld},
		{CheckToken, onMaster, withoutConfig, judgeToken},
		{CheckPrograms, onMaster, nil, judgePrograms},
		{CheckKubernetes, onMaster, withoutConfig, judgeKubernetes},
		{CheckFlags, onMaster, withoutAnswer, judgeFlags},
		{CheckKubelet, onNode, nil, w.judgeKubelet},
		{CheckCgroups, onMaster, nil, judgeCgroups},
		{CheckCgroups, onNode, nil, w.judgeCgroups},
		{CheckForwarding, onNode, nil, w.judgeForwarding},
		{CheckFsync, onMaster, nil, judgeFsync},
		{CheckSpace, onMaster, withoutConfig, judgeSpace},
		{CheckFiles, onMaster, nil, judgeFiles},
		{CheckFirewall, onMaster, withoutPeers, judgeFirewall},
		{CheckSkew, onMaster, withoutPeers, judgeSkew},
		{CheckClock, onMaster | onNode, nil, judgeClock},
		{CheckMemory, onMaster, nil, judgeMemory},
		{CheckCPU, onMaster, nil, judgeCPU},
		{CheckSwap, onMaster, nil, judgeSwap},
		{CheckSwap, onNode, nil, w.judgeSwap},
		{CheckMemory, onNode, nil, w.judgeMemory},
		{CheckSpace, onNode, nil, w.judgeDisks},
		{CheckRuntime, onNode, w.withoutContainerd, w.judgeRuntime},
		{CheckAddress, onNode.onlyIf(len(w.cfg.Addresses) > 0), nil, w.judgeAddresses},
		{CheckPlugins, onNode.onlyIf(w.cfg.Master != nil), nil, w.judgePlugins},
		{CheckModules, withAddons, nil, w.judgeModules},
		{CheckResolver, withAddons, nil, w.judgeResolver},
		{CheckFencing, withAddons.onlyIf(w.cfg.Fence), nil, w.judgeFencing},
		{CheckKubeProxy, withAddons.onlyIf(w.cfg.NFTables), nil, judgeKubeProxy},
		{CheckPackages, nowhere, nil, nil}, // hactl apply does it; see Unresolved
	}
}

// checksFor returns the checks that run in any of the scopes.
func checksFor(scopes scope, w worker) []check {
	return slices.DeleteFunc(allChecks(w), func(c check) bool { return c.scope&scopes == nowhere })
}

func withoutConfig(f *Facts) string {
	if f.Cluster == nil {
		return "there is no valid configuration"
	}
	return ""
}

func withoutMaster(f *Facts) string {
	if f.Master.Name == "" {
		return "it is not known which master this is"
	}
	return ""
}

func withoutAnswer(f *Facts) string {
	if errors.Is(f.RefusalsErr, fs.ErrNotExist) {
		return "some Kubernetes binaries are missing"
	}
	return withoutMaster(f)
}

func withoutSystemd(f *Facts) string {
	if !f.Systemd.Booted {
		return "systemd does not run"
	}
	return ""
}

func withoutPeers(f *Facts) string {
	if len(f.Peers) == 0 {
		return "no other master is known"
	}
	return ""
}

// evaluate returns every problem in the facts, in the order of the checks. It is a pure function.
func evaluate(f *Facts, checks []check) []Finding {
	var all []Finding
	for _, c := range checks {
		if c.void != nil && c.void(f) != "" {
			continue
		}
		v := verdict{Check: c.name}
		c.judge(f, &v)
		all = append(all, v.Findings...)
	}
	return all
}

// unknown adds a warning about something that could not be checked.
func unknown(v *verdict, err error) {
	v.Add(Warning, "run it as root; if that does not help, look at the cause", "could not be checked: %v", err)
}

var portName = regexp.MustCompile(`(?i)^` + portPrefix + `[0-9]{1,5}$`)

// names lists the checks for a machine with these facts, in the order of the report. If its
// master is not known, the ports are missing.
func names(f *Facts, checks []check) []string {
	var names []string
	for _, c := range checks {
		if c.name != portPrefix {
			names = append(names, c.name)
			continue
		}
		for _, p := range f.Ports {
			if !slices.Contains(names, p.check()) {
				names = append(names, p.check())
			}
		}
	}
	return names
}

// CheckIgnore returns an error if one of the names is not a check, with the list of all checks.
// Case does not matter.
func CheckIgnore(ignore []string) error {
	ports := func(name string) bool { return portName.MatchString(name) }
	return finding.CheckIgnore(slices.DeleteFunc(slices.Clone(ignore), ports), knownNames())
}

func knownNames() (known []string) {
	for _, c := range allChecks(worker{}) {
		if !slices.Contains(known, c.name) {
			known = append(known, c.name)
		}
	}
	known[slices.Index(known, portPrefix)] = portPrefix + "NUMBER"
	return known
}
