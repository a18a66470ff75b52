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
	portPrefix      = "Port-"
)

// check is one check of the report. void returns why it does not apply; empty or nil: it applies, and
// judge adds its findings.
type check struct {
	name  string
	void  func(*Facts) string
	judge func(*Facts, *verdict)
}

// checks are all checks for masters, in the order of the report. Those on which others depend come
// first. A single entry stands for the checks of all ports.
var checks = []check{
	{CheckConfig, nil, judgeConfig},
	{CheckName, withoutConfig, judgeName},
	{CheckAddress, withoutMaster, judgeAddress},
	{CheckRoot, nil, judgeRoot},
	{CheckKernel, nil, judgeKernel},
	{CheckSystemd, nil, judgeSystemd},
	{CheckDBus, withoutSystemd, judgeDBus},
	{portPrefix, withoutMaster, judgePorts},
	{CheckLocalPorts, withoutMaster, judgeLocalPorts},
	{CheckOld, nil, judgeOld},
	{CheckToken, withoutConfig, judgeToken},
	{CheckPrograms, nil, judgePrograms},
	{CheckKubernetes, withoutConfig, judgeKubernetes},
	{CheckFlags, withoutAnswer, judgeFlags},
	{CheckCgroups, nil, judgeCgroups},
	{CheckFsync, nil, judgeFsync},
	{CheckSpace, withoutConfig, judgeSpace},
	{CheckFiles, nil, judgeFiles},
	{CheckFirewall, withoutPeers, judgeFirewall},
	{CheckSkew, withoutPeers, judgeSkew},
	{CheckClock, nil, judgeClock},
	{CheckMemory, nil, judgeMemory},
	{CheckCPU, nil, judgeCPU},
	{CheckSwap, nil, judgeSwap},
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
	var known []string
	for _, c := range checks {
		known = append(known, c.name)
	}
	known = append(known, CheckKubelet, CheckForwarding, CheckRuntime, CheckPlugins, CheckKubeProxy, CheckModules, CheckResolver, CheckFencing, CheckPackages)
	known[slices.Index(known, portPrefix)] = portPrefix + "NUMBER"
	ports := func(name string) bool { return portName.MatchString(name) }
	return finding.CheckIgnore(slices.DeleteFunc(slices.Clone(ignore), ports), known)
}
