package systemd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// Sandbox describes what a unit can do besides computing and using TCP. With the zero value it
// cannot write any files.
type Sandbox struct {
	// User is the name of a user that systemd allocates for it. Empty: it runs as root.
	User string
	// Creates lists the files and directories that it creates or writes into, and that are given back to root before
	// each start. A final * stands for any ending.
	Creates []string
	// Data is the directory of its data, which may be moved while it is stopped. Empty: none.
	Data string
	// Aside has patterns for directories that it cannot see, if they exist when it is installed.
	Aside []string
	// Opens has paths and patterns for more files that it reads. Unlike Reads, they do not change what it sees.
	Opens []string
	// Needs is a directory that is created for root before each start. Empty: none.
	Needs string
	// ReadWrite lists directories that it can write. They need not exist yet.
	ReadWrite []string
	// Reads lists files that it needs although its command line does not name them.
	Reads []string
	// Hidden lists files and directories that it cannot see, unless its command line names them. They
	// need not exist yet.
	Hidden []Hidden
	// State is a directory below /var/lib that systemd creates for the unit with mode 0700, and that
	// it can write. Empty: none.
	State string
	// Memory is a directory that is in memory and can be written. It is empty when the unit starts, ends
	// with it, and only this unit sees it. Empty: none.
	Memory string
	// SystemBus: it calls systemd over D-Bus, for which it must be the host's root, and sees the
	// processes of the other units.
	SystemBus bool
	// Children: it starts programs. They can write wherever it can, and if one is killed because
	// of memory, that must not stop the unit.
	Children bool
	// Plugins: it connects to sockets that other programs create in /run, at any time.
	Plugins bool
	// JIT: it generates machine code at run time, like Java, Node.js and .NET.
	JIT bool
	// UserPrograms: it runs the user's programs. It keeps its User even if they name a path in /tmp, and they get an empty one.
	UserPrograms bool
	// Capabilities lists those that it keeps. Empty: none.
	Capabilities string
	// Namespaces: it creates network namespaces and changes the host's network, for which its
	// Capabilities must be those of the host's root.
	Namespaces bool
	// NewCommand: older releases lack its command. After a rollback it stops, instead of restarting forever.
	NewCommand bool
	// FDStore: when it is restarted, SIGUSR2 tells it to leave a file descriptor with systemd for its next process.
	FDStore bool
	// RawNetwork: it changes the host's addresses and sends Ethernet frames, for which its Capabilities must be
	// those of the host's root.
	RawNetwork bool
	// NetworkMounts: it works in directories on servers that may be unavailable. Making these directories
	// read-only or writable would block its start forever, so only the system's own directories are
	// made read-only, except those that contain one of Destinations.
	NetworkMounts bool
	// Destinations lists the directories that it can write with NetworkMounts. They need not exist yet.
	Destinations []string
	// Chown: it gives things to root, as the audit log's rotation does with the new file, and etcd with the
	// listener that shares its port with the agent's.
	Chown bool
	// Nice is the scheduling priority, from -20 (highest) to 19. 0 is the normal one.
	Nice int
	// OOMScoreAdjust is how early it is killed when memory runs out, from -1000 (never) to 1000.
	OOMScoreAdjust int
	// MemoryMax limits its memory, in systemd's notation. Empty: no limit.
	MemoryMax string
	// Stdin is a file that systemd opens for it, even if it is hidden. Empty: none.
	Stdin string
	// Prepare is a command that runs before each start of the unit, as the host's root and outside
	// the sandbox. If it fails, the unit still starts.
	Prepare []string
	// SocketUnit is the socket unit that passes listeners to it. Empty: none.
	SocketUnit string
	// ReloadSignal is the signal that `systemctl reload` sends to the main process, by its name in
	// kill(1). Empty: the unit cannot be reloaded.
	ReloadSignal string

	hostUsers bool // it must not be in a user namespace
	closed    bool // only its program's owner may run that
}

// Hidden is a path that a unit cannot see.
type Hidden struct {
	Path string
	// Via is a file that refers to it. A unit whose command line names that file sees both. Empty:
	// none.
	Via string
}

// The units whose sandbox is known.
const (
	unitEtcd      = "hactl-etcd"
	unitAPIServer = "kube-apiserver"
	unitBalancer  = "hactl-lb"
	unitEgress    = "hactl-egress"
	unitTunnel    = "hactl-tunnel"
	unitPods      = "hactl-pods"
	unitVIP       = "hactl-vip"
	unitAgent     = "hactl-agent"
	podmasters    = "podmaster@"
)

// SandboxOf returns the sandbox for a unit on a master with the given layout. An unknown unit can
// write its logs.
func SandboxOf(l layout.Layout, unit string) Sandbox {
	box := ownSandbox(l, unit)
	if box.User != "" {
		box.Aside = []string{l.PKI() + beforeRestore + "*", l.EtcdData() + beforeRestore + "*", l.EtcdData() + replaced + "*"}
		box.Opens = append(box.Opens, l.ConfigFile(), l.ConfigDropIns(), l.ConfigDropIns()+"/*.yaml", l.PKI()+"/ca.crt")
	}
	return box
}

func ownSandbox(l layout.Layout, unit string) Sandbox {
	run, logs := l.Run(), l.Logs()
	switch {
	case unit == unitEtcd:
		// etcd comes first, because everything waits for its disk, and it is never the one to kill.
		return Sandbox{
			User: unitEtcd, ReadWrite: []string{l.State()}, Creates: []string{l.EtcdData() + "*", snapshots(l)}, Data: l.EtcdData(),
			Hidden: hide(logs, balancerState(l), checkpoints(l)).powers().
				secrets(l, "pki/etcd/server.key", "pki/etcd/peer.key", "pki/etcd/healthcheck-client.key", "pki/apiserver-etcd-client.key"),
			Opens: []string{l.PKI() + "/etcd/*", l.PKI() + "/apiserver-etcd-client.*"},
			Needs: l.TestRestoreDir(), // hidden from the units that start later, once it exists
			Chown: true, Nice: -10, OOMScoreAdjust: -900,
		}
	case unit == unitAPIServer:
		return Sandbox{
			User: "hactl-apiserver", ReadWrite: []string{logs}, Hidden: hide(l.State()).powers().secrets(l), Chown: true, OOMScoreAdjust: -800,
		}
	case unit == unitBalancer:
		// It starts its own successor, with the program that is on disk at that time.
		return Sandbox{
			User: unitBalancer, ReadWrite: []string{balancerState(l), run}, Needs: balancerState(l), Creates: []string{balancerState(l), l.LBAdminSocket()},
			Hidden: hide(logs, snapshots(l), filepath.Join(l.PKI(), "etcd")).data(l).powers().secrets(l),
			Opens:  []string{l.State()}, Nice: -5, OOMScoreAdjust: -900, ReloadSignal: "USR2",
		}
	case unit == unitEgress:
		// It only writes if its socket unit is missing.
		return Sandbox{
			User: unitEgress, ReadWrite: []string{run}, Creates: []string{l.EgressSocket()},
			Hidden: hide(logs, l.State()).powers().secrets(l, "pki/apiserver.key"), Opens: []string{l.PKI() + "/apiserver.*"},
			OOMScoreAdjust: -800, MemoryMax: "1G", // anybody can connect to it
		}
	case unit == unitTunnel:
		// Of the kubelet's files it needs the certificate. Its node may be a master.
		hidden := slices.DeleteFunc(hide(logs, l.State()).powers(), func(h Hidden) bool { return h.Path == kubeletDir })
		return Sandbox{
			User: unitTunnel, Hidden: append(hidden, hide(kubeletDir+"/pods")...).secrets(l),
			Opens: []string{kubeletDir + "/pki/kubelet-client-current.pem"}, OOMScoreAdjust: -800,
		}
	case unit == unitPods:
		return Sandbox{
			User: unitPods, Hidden: hide(logs, l.State()).powers().secrets(l), Capabilities: "CAP_NET_ADMIN CAP_NET_RAW CAP_SYS_ADMIN",
			Namespaces: true, NewCommand: true, FDStore: true, Nice: -5, OOMScoreAdjust: -900, MemoryMax: "1G", // pods can connect to it
		}
	case unit == unitVIP:
		// Its hooks may be written in any language. Even as root it needs a capability for the balancer's socket.
		return Sandbox{
			User: unitVIP, ReadWrite: []string{run}, Creates: []string{l.VIPTokenFile()},
			Hidden:       hide(logs, balancerState(l), snapshots(l)).data(l).powers().secrets(l),
			Capabilities: "CAP_NET_ADMIN CAP_NET_RAW " + overrideModes, RawNetwork: true, Children: true, JIT: true, UserPrograms: true, Nice: -5, OOMScoreAdjust: -900,
		}
	case unit == unitAgent:
		// It stays root, since it drives systemd. Its capabilities are for the files and processes of the other units' users.
		return Sandbox{
			ReadWrite: []string{filepath.Dir(l.ConfigFile()), l.Kubernetes(), l.State(), run, logs, "/var/backups/hactl"},
			SystemBus: true, Capabilities: overrideModes + " CAP_FOWNER CAP_KILL", OOMScoreAdjust: -900,
			MemoryMax: "1G", // 40 MiB are usual, but anybody can connect to it
		}
	case strings.HasPrefix(unit, podmasters):
		return podmasterSandbox(l, unit)
	default:
		return Sandbox{ReadWrite: []string{logs}}
	}
}

func podmasterSandbox(l layout.Layout, unit string) Sandbox {
	file := FileName(unit) + ".json"
	box := Sandbox{
		ReadWrite: []string{l.Run()}, Creates: []string{filepath.Join(l.Run(), "will-"+file), filepath.Join(l.Run(), "strain-"+file)},
		Hidden: hide(l.Logs(), balancerState(l), snapshots(l)).data(l).powers().secrets(l),
		Opens:  []string{l.State()}, Children: true, OOMScoreAdjust: -700,
	}
	switch name := strings.TrimPrefix(unit, podmasters); name {
	case "kube-scheduler", "kube-controller-manager":
		box.User = "hactl-" + strings.TrimPrefix(name, "kube-")
		box.Opens = append(box.Opens, filepath.Join(l.PKI(), strings.TrimPrefix(name, "kube-")+".*"))
	default: // a user's program gets its own directory
		box.User, box.JIT, box.UserPrograms = singletonUser(name), true, true
		box.State = stateDirectory(l, "podmaster/"+name)
		if box.State != "" {
			box.Creates = append(box.Creates, "/var/lib/"+box.State+"/")
		}
	}
	return box
}

// trust opens the sandbox of a user's singleton. It is root, sees the kubeconfig for people, which a script may use
// without a flag, can use the other units' sockets and logs, and can start units and containers.
func (box *Sandbox) trust(l layout.Layout) {
	box.User, box.Capabilities, box.hostUsers = "", overrideModes, true
	box.ReadWrite, box.Hidden = append(box.ReadWrite, l.Logs()), hide(balancerState(l)).data(l).secrets(l, "admin.conf")
}

// stateDirectory returns name if systemd can create it for l: StateDirectory= is always relative to
// the machine's own /var/lib.
func stateDirectory(l layout.Layout, name string) string {
	if l.Under("/var/lib") != "/var/lib" {
		return ""
	}
	return name
}

func balancerState(l layout.Layout) string { return filepath.Dir(l.BackendsFile()) }

// snapshots is the directory with the socket at which the member hands out its whole database (etcddata.PrivateDir).
func snapshots(l layout.Layout) string { return filepath.Join(l.State(), ".http") }

// checkpoints is the directory with the keys for the undo of a restore.
func checkpoints(l layout.Layout) string { return filepath.Join(l.State(), layout.CheckpointsName) }

type hiding []Hidden

func hide(paths ...string) hiding {
	var h hiding
	for _, p := range paths {
		h = append(h, Hidden{Path: p})
	}
	return h
}

// data adds the directories with copies of all of the cluster's data or keys: etcd's, and those of test
// restores, recoveries and restores.
func (h hiding) data(l layout.Layout) hiding {
	return append(h, hide(l.EtcdData(), l.TestRestoreDir(), filepath.Join(l.State(), layout.RecoverScratchName), checkpoints(l))...)
}

// Powers lists the sockets of programs that can do anything on the host, and obey root: systemd
// and container runtimes. If possible these are directories, because a program creates a new socket
// each time it starts.
func Powers() []string {
	return []string{
		"/run/dbus", privateSocket,
		containerdRun, crioRun, nriRun, "/run/docker", "/run/docker.sock", "/run/cri-dockerd.sock", "/run/podman",
		kubeletDir, // this also contains the pods' Secrets
	}
}

func (h hiding) powers() hiding { return append(h, hide(Powers()...)...) }

const kubeletDir, containerdRun, crioRun = "/var/lib/kubelet", "/run/containerd", "/run/crio"

// nriRun has the socket for the runtime's plugins, which can give any new container mounts and hooks.
const nriRun = "/run/nri"

// MakeKubeletDir creates the kubelet's directory. It must precede the start of a future node's units, whose
// sandboxes can only hide what exists.
func MakeKubeletDir(l layout.Layout) error {
	return os.MkdirAll(l.Under(kubeletDir+"/pods"), 0o750)
}

// secrets adds all key files of a master, except those that the unit uses without naming them,
// given relative to the directory of kubeconfigs.
//
// A file remains hidden as long as it is the same file; see pki.WriteSecret.
func (h hiding) secrets(l layout.Layout, uses ...string) []Hidden {
	h = append(h, hide(l.TokenFile(), filepath.Join(l.Kubernetes(), layout.EncryptionName))...)
	h = append(h, hide(filepath.Dir(l.AdoptionFile()), l.Adopted(), l.AdoptionUndone())...)
	for _, s := range pki.Secrets(l.PKI(), l.Kubernetes()) {
		if !slices.ContainsFunc(uses, func(name string) bool { return filepath.Join(l.Kubernetes(), name) == s.Path }) {
			h = append(h, Hidden(s))
		}
	}
	return h
}
