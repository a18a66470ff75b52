package plan

import (
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
)

// Input is everything on which a plan depends.
type Input struct {
	Desired
	// Machines are those of the file and the Departed, by name.
	Machines map[string]Facts
	Status   *status.Report  // nil: there is no cluster, or it did not answer
	Upgrade  *upgrade.Record // the last upgrade; nil: none is known
	// AwaitsFinalize means that hactl upgrade finalize is the next command.
	AwaitsFinalize bool
	// Claims are those whose volumes are on the disk of a machine of LosingPods, by its name.
	Claims        map[string][]string
	ClaimsUnknown bool // the cluster did not list them
	// LiveAPIServers are only sought before a cluster is created or restored.
	LiveAPIServers []LiveAPIServer
}

// Desired is what the user has asked for.
type Desired struct {
	Cluster      *config.Cluster
	NamesVersion bool // the file has kubernetes.version
	Packages     Catalog
	Images       []Archive
	Backup       *Backup  // to restore; nil: none
	Without      []string // masters that are left alone
	Rejoin       []string // workers that get a token although the cluster has their nodes
	Prune        bool
	Finalize     bool   // end a minor upgrade
	Refresh      bool   // bootstrap and join also where nothing seems to have changed
	KeepKubelets bool   // download no kubelets
	AnyRuntime   bool   // upgrade also where Kubernetes no longer supports the container runtime
	Batch        int    // workers that are upgraded together; 0: a tenth
	Adopt        Action // one step of taking over a kubeadm cluster, and nothing else; empty: none
	// Contexts name the file, and remember a cluster of this name.
	Contexts []Context
}

// File is a file on the administrator's machine.
type File struct {
	Path   string
	Size   int64
	SHA256 string // of a package: empty until it is needed
}

// Archive is a file of images.
type Archive struct {
	File
	Check func(arch string) error // why a machine with that architecture would not import it
}

// Backup is a backup to restore.
type Backup struct {
	File
	ID, Cluster string
	Kubernetes  string // the version that made it; may be empty
	CA          []byte
	Masters     []string // the addresses of its etcd members
	Nodes       []string // the names of the machines in its cluster.yaml
}

// Role is what a machine is in a cluster.
type Role string

// The roles. A machine that has left keeps its role until it is reset.
const (
	None   Role = ""
	Master Role = "master"
	Spare  Role = "spare"
	Worker Role = "worker"
)

// Facts are what a machine has said about itself.
type Facts struct {
	Down    bool // it has not answered, so all else is zero
	Revoked bool // the cluster has shut out its node, so it was not asked, and counts as Down

	BootID    string
	Arch      string            // as Go names it
	Format    string            // of packages: deb, rpm, or empty
	Systemd   bool              // is running
	Free      int64             // bytes, on the fuller of the disks for uploads and for programs
	Room      *int64            // of those, the bytes above a kubelet's eviction threshold; nil: there is none
	Installed map[string]string // the versions of hactl's packages
	Hactl     bool              // the machine has hactl, from a package or not
	Kubelet   bool              // the machine has a kubelet, from a package or not
	Kubelets  Kubelets
	Runtime   string   // its containerd, as in containerd://1.7.24; empty: it has none, or uses another runtime
	Imported  []string // the checksums of archives of images

	Kubeadm  string // the tag of the API server's image in a manifest; empty: there is none
	Adopting bool   // an adoption has begun, and is neither committed nor undone

	Role          Role
	Cluster, Name string
	CA            []byte
	Left          bool   // hactl leave has run
	Unfinished    string // the command that was interrupted: bootstrap, restore, leave or reset
	// Current means that its services run, and that neither hactl nor cluster.yaml is newer than they are.
	Current    bool
	Running    bool // a master's units are active
	OldKubelet bool // the kubelet that runs is no longer the installed kubelet
	// Uncertified means that its kubelet has no certificate, or one that has expired.
	Uncertified bool
	Tuning      string // the digest of the config.Tuning that its node runs with
	CannotTune  bool   // its hactl is too old for that

	Config     *config.Cluster // a master's cluster.yaml; nil: none that can be read
	DropIns    bool
	Kubernetes string // the version of the API server in a master's binDir
	Emulated   string // the version that it emulates
}

// inControlPlane reports whether the machine is a master or a spare.
func (f Facts) inControlPlane() bool {
	hasRole := f.Role == Master || f.Role == Spare
	return hasRole && !f.Left
}

// Lead returns the master that is asked about the cluster, and runs commands for it; empty: there is none yet.
func (w Input) Lead() (name string) {
	best := 0
	for _, m := range w.Cluster.Masters {
		f, rank := w.Machines[m.Name], 1
		if f.Running {
			rank += 2
		}
		if f.Unfinished == "" {
			rank++
		}
		if f.Role == Master && !f.Left && rank > best {
			name, best = m.Name, rank
		}
	}
	return name
}

// Departed returns the machines that a master's cluster.yaml has, and the file does not.
func (w Input) Departed() (departed []config.Machine) {
	if w.Backup != nil {
		return nil
	}
	seen := map[string]bool{}
	for _, m := range w.Cluster.Machines() {
		seen[m.Name] = true
	}
	for _, m := range w.Cluster.Masters {
		f := w.Machines[m.Name]
		if !f.inControlPlane() || f.Config == nil || f.Cluster != w.Cluster.Name {
			continue
		}
		installed := *f.Config.WithoutSSH() // the file's own says how to log in
		installed.SSH = w.Cluster.SSH
		for _, old := range installed.Machines() {
			if !seen[old.Name] {
				seen[old.Name], departed = true, append(departed, old)
			}
		}
	}
	return departed
}

func (w Input) upgradeUnderWay() bool { return w.Upgrade != nil && w.Upgrade.UnderWay() }

func (w Input) hasQuorum() bool { return w.Status != nil && w.Status.Etcd.Quorum == status.Yes }

// Reason marks the maintenance that apply has begun.
const Reason = "hactl apply upgrades this node"

// maintenance reports whether a machine is in apply's own maintenance, or in somebody else's.
func (w Input) maintenance(name string) (own, other bool) {
	if w.Status != nil {
		for _, m := range w.Status.Maintenance {
			if m.Machine == name {
				return m.Reason == Reason, m.Reason != Reason
			}
		}
	}
	return false, false
}
