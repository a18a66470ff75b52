// Package layout owns the names of a master's files and of hactl's keys in etcd. All files can be
// placed under one directory (--root), so that several masters can share a machine.
package layout

import (
	"cmp"
	"os"
	"path/filepath"
)

// Layout is the file layout of one master. The zero value is that of a real machine, with
// everything in its usual place.
type Layout struct {
	Root string // prefix of every path; empty means "/"
}

func (l Layout) path(elem ...string) string {
	root := cmp.Or(l.Root, "/")
	return filepath.Join(append([]string{root}, elem...)...)
}

// Under returns where a path from the configuration, such as the token file's, is on this master.
func (l Layout) Under(path string) string { return l.path(path) }

// UnitsFile lists the units for hactl's own supervisor. On a real master there are systemd unit
// files instead.
func (l Layout) UnitsFile() string { return l.path("var/lib/hactl/units.json") }

// ConfigFile is the cluster's configuration, the same on every master.
func (l Layout) ConfigFile() string { return l.path("etc/hactl/cluster.yaml") }

// ConfigDropIns contains *.yaml files that are merged over ConfigFile, in the order of their
// names.
func (l Layout) ConfigDropIns() string { return l.path("etc/hactl/cluster.yaml.d") }

// AppliedFiles is the directory into which hactl apply copies the files that cluster.yaml names. It removes
// others there, so the name is one that no administrator would have chosen.
func (l Layout) AppliedFiles() string { return l.path("etc/hactl/applied") }

// MastersCopies has those of AppliedFiles that only masters get, in a directory for each setting.
func (l Layout) MastersCopies() string { return l.path("etc/hactl/applied/masters") }

// TokenFile is the default path of the token.
func (l Layout) TokenFile() string { return l.path("etc/hactl/token") }

// State is the directory of hactl's own state, with mode 0700.
func (l Layout) State() string { return l.path("var/lib/hactl") }

// AdoptionFile exists from hactl adopt apply until undo or commit. It is outside State, which an undo removes.
func (l Layout) AdoptionFile() string { return l.path("var/lib/hactl-adopt/before.json") }

// AdoptionDropIn has the settings that last from hactl adopt apply until undo or commit. So no new cluster.yaml
// can end them earlier, and none has to change for the commit.
func (l Layout) AdoptionDropIn() string { return filepath.Join(l.ConfigDropIns(), "zz-adopt.yaml") }

// AdoptionUndone is the directory of AdoptionFile after hactl adopt undo. It has keys.
func (l Layout) AdoptionUndone() string { return l.path("var/lib/hactl-adopt.undone") }

// Adopted is the directory of AdoptionFile after hactl adopt commit. It has keys.
func (l Layout) Adopted() string { return l.path("var/lib/hactl-adopt.committed") }

// EtcdData is the etcd member's data directory.
func (l Layout) EtcdData() string { return l.path("var/lib/hactl/etcd") }

// TestRestoreDir is where a test restore runs. Meanwhile it contains all data of the cluster.
func (l Layout) TestRestoreDir() string { return l.path("var/lib/hactl/rehearsal") }

// TestRestoreMemory is where the agent's test restores have a file system in memory. Nobody else
// sees it.
func (l Layout) TestRestoreMemory() string { return l.path("var/lib/hactl/rehearsal/memory") }

// EventsFile has what happened on this master.
func (l Layout) EventsFile() string { return l.path("var/lib/hactl/events.jsonl") }

// TrendsFile has this master's metrics of the last week.
func (l Layout) TrendsFile() string { return l.path("var/lib/hactl/trends.json") }

// QuarantineFile records that this master has quarantined itself.
func (l Layout) QuarantineFile() string { return l.path("var/lib/hactl/mark.json") }

// BackupDirsFile lists the directories that this master has used as backup destinations.
func (l Layout) BackupDirsFile() string { return l.path("var/lib/hactl/backup-folders.json") }

// BoundFile exists once this master has seen that the cluster's role bindings work.
func (l Layout) BoundFile() string { return l.path("var/lib/hactl/bound") }

// BackendsFile is the load balancer's last valid list of backends.
func (l Layout) BackendsFile() string { return l.path("var/lib/hactl/lb/backends.json") }

// DrainedFile lists the drained backends of a load balancer whose list of backends is on its
// command line.
func (l Layout) DrainedFile() string { return l.path("var/lib/hactl/lb/drained.json") }

// Run contains sockets and pid files; it is empty after a boot.
func (l Layout) Run() string { return l.path("run/hactl") }

// WithdrawnFile exists while the agent keeps units stopped for a maintenance.
func (l Layout) WithdrawnFile() string { return l.path("run/hactl/withdrawn") }

// AgentSocket is the agent's local API.
func (l Layout) AgentSocket() string { return l.path("run/hactl/agent.sock") }

// LBAdminSocket is the load balancer's admin API.
func (l Layout) LBAdminSocket() string { return l.path("run/hactl/lb.sock") }

// VIPTokenFile has the fencing token for which the virtual IP's release hook has yet to run.
func (l Layout) VIPTokenFile() string { return l.path("run/hactl/vip-token") }

// EgressSocket is the proxy through which the API server reaches Services.
func (l Layout) EgressSocket() string { return l.path("run/hactl/egress.sock") }

// TunnelNodesFile lists the nodes whose tunnels a master accepts.
func (l Layout) TunnelNodesFile() string { return l.path("etc/hactl/tunnel-nodes") }

// VXLANSendersFile has the nodes' addresses that flannel does not announce.
func (l Layout) VXLANSendersFile() string { return l.path("etc/hactl/vxlan-senders.json") }

// TunnelFile tells a node where the masters accept its tunnels.
func (l Layout) TunnelFile() string { return l.path("etc/hactl/tunnel.json") }

// SupervisorSocket is the control socket of hactl's own supervisor.
func (l Layout) SupervisorSocket() string { return l.path("run/hactl/supervisor.sock") }

// NotifySocket is where units send their sd_notify states if hactl's own supervisor runs them.
func (l Layout) NotifySocket() string { return l.path("run/hactl/notify.sock") }

// Logs contains one log file for each process.
func (l Layout) Logs() string { return l.path("var/log/hactl") }

// LogFile is the log of a unit, given without ".service".
func (l Layout) LogFile(unit string) string { return l.path("var/log/hactl", unit+".log") }

// Kubernetes is the directory of kubeconfigs and Kubernetes' own files.
func (l Layout) Kubernetes() string { return l.path("etc/kubernetes") }

// PKI is the directory of the certificates; keys 0600, directories 0700.
func (l Layout) PKI() string { return l.path("etc/kubernetes/pki") }

// Kubeconfig is the kubeconfig of a user: "admin", "scheduler", "controller-manager", …
func (l Layout) Kubeconfig(who string) string { return l.path("etc/kubernetes", who+".conf") }

// MkdirAll creates the directories that every master has, those for state and keys with mode 0700,
// the others with 0755.
func (l Layout) MkdirAll() error {
	for _, d := range []struct {
		path string
		perm os.FileMode
	}{
		{filepath.Dir(l.ConfigFile()), 0o755},
		{l.ConfigDropIns(), 0o755},
		{l.Kubernetes(), 0o755},
		{l.PKI(), 0o700},
		{l.State(), 0o700},
		{l.TestRestoreDir(), 0o700}, // the units' sandboxes can only hide what exists when they start
		{l.Run(), 0o755},
		{l.Logs(), 0o750},
	} {
		if err := os.MkdirAll(d.path, d.perm); err != nil {
			return err
		}
	}
	return nil
}
