package preflight

import (
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Kernel is the configuration of the machine's kernel.
type Kernel struct {
	Release          string // such as 5.14.0-427.el9
	NoPidfd          bool   // it has no pidfd_open
	NoUserNamespaces bool   // user namespaces are disabled
	CgroupV1         bool   // kubelet would have to use control groups of version 1
	KubeletTakesV1   bool   // its configuration allows that
	SELinux          bool   // SELinux is enforcing
	// Outgoing connections use ports from FirstPort to LastPort, except ReservedPorts, a list such
	// as 2379-2381,6443. LastPort 0: unknown.
	FirstPort, LastPort int
	ReservedPorts       string
}

// Systemd is the state of systemd.
type Systemd struct {
	Booted  bool   // PID 1 is systemd
	Version int    // major version; 0: unknown
	State   string // running, degraded, …; empty: unknown
	BusErr  error  // why it does not respond over D-Bus
	Proxy   bool   // it gives every unit HTTPS_PROXY
}

// PortUse is the state of one of the master's ports.
type PortUse struct {
	config.Port
	Net    string // tcp or udp
	Taken  bool
	Holder Process // zero: nobody, or unknown
	Err    error   // it could not be tried, so it is neither free nor taken
}

// Process is a running process.
type Process struct {
	PID  int
	Name string // of its program
	Unit string // systemd unit, with its suffix; empty: none
}

// Peer is what another machine said about itself.
type Peer struct {
	Name, Address string
	Machine       string        // distinguishes machines with the same name
	Skew          time.Duration // its clock minus this machine's
}

// Fsync is how fast the disk for etcd's data syncs a write.
type Fsync struct {
	Dir    string
	FS     string // type of the file system if it matters (tmpfs), else empty
	Writes int
	P99    time.Duration
	Max    time.Duration
	Err    error
}

// Volume is a file system, and the space that the directories on it need.
type Volume struct {
	Paths    []string
	Size     uint64 // bytes
	Free     uint64 // bytes for root
	Own      uint64 // bytes that etcd's data already use
	Need     uint64 // bytes, including Own, that are always enough
	Least    uint64 // bytes without which a master should not start
	ReadOnly bool
	Err      error
}

// Program is a program that a master runs.
type Program struct {
	Path       string
	Kubernetes bool   // its version must be the configured one
	Version    string // as it reports it; empty with Err
	Err        error
	NoExec     string // the mount point that prevents it from running; empty: none
	Label      string // SELinux type of its file; empty: none
}

// Old is what an earlier installation has left.
type Old struct {
	Manifests []string  // static pods of a control plane
	Processes []Process // of a control plane, but not of this installation
	EtcdData  string    // another etcd's data directory; empty: none
	// CAName and CAOrg are the subject of an existing Kubernetes CA; both empty: there is none.
	CAFile, CAName, CAOrg string
	CAErr                 error
	Intent                *etcddata.Intent // nil: none
	IntentFile            string
	IntentErr             error
}

func (p PortUse) check() string { return portPrefix + strconv.Itoa(p.Port.Port) }

// member reports whether this machine is already a member of its cluster.
func (f *Facts) member() bool {
	return f.Old.Intent != nil && f.Old.Intent.State == etcddata.Used
}

// unlessMember is the level for problems that prevent a machine from becoming a master. A member
// is already running with them, and the change may be the fix.
func (f *Facts) unlessMember() string {
	if f.member() {
		return Warning
	}
	return Error
}
