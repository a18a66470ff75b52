package converge

import (
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	release "github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Plan returns everything that the master called name runs.
func Plan(c *config.Cluster, name string, l layout.Layout, p master.Binaries) (units.Plan, error) {
	h, err := master.New(c, name, l, p)
	if err != nil {
		return units.Plan{}, err
	}
	all, err := h.Units()
	if err != nil {
		return units.Plan{}, err
	}
	if c.FrontDoor.VIP != "" {
		balancer := slices.IndexFunc(all, func(u units.Unit) bool { return u.Name == master.Balancer })
		all = slices.Insert(all, balancer+1, h.VIPUnit())
	}
	self, _ := c.MasterByName(name)
	plan := units.Plan{Layout: l, Target: Target, Description: "hactl: a master of cluster " + c.Name}
	legacy := master.SecurityOf(l, c).Singletons != config.Strict
	var named []string
	for _, r := range master.References(c, master.Disk{}) {
		if r.Needed {
			named = append(named, r.Path)
		}
	}
	for _, u := range all {
		s := units.Service{Unit: u, Hidden: agentSecrets(c, l), Fingerprint: fingerprint(c, l, self, u, release.String())}
		s.Trusted = legacy && strings.HasPrefix(u.Name, master.Podmaster) && !ofKubernetes(c, u.Name)
		s.Key = filepath.Join(l.PKI(), pki.LeasesFile)
		if ofKubernetes(c, u.Name) {
			s.Opens = named
		}
		switch u.Name {
		case master.Etcd:
			s.Prepare = h.RenewCommand()
		case master.APIServer:
			s.Writes, s.Plugins = auditLogDirs(c), slices.ContainsFunc(kube.KMSSockets(l, c), systemd.HiddenBySELinux)
			s.Opens, s.Creates = slices.Concat(named, kube.KMSSockets(l, c)), []string{kube.AuditLog(l)}
			if len(s.Writes) > 0 {
				s.Creates = append(s.Creates, c.APIServer.ExtraArgs["audit-log-path"])
			}
		case master.VIP:
			s.Root = legacy && len(c.FrontDoor.VIPHooks.Take)+len(c.FrontDoor.VIPHooks.Release) > 0
			s.Plugins = len(c.FrontDoor.VIPHooks.Take) > 0 // a hook may talk to a routing daemon
		case master.Egress:
			s.Socket = &units.Socket{Description: u.Description, Addresses: []string{l.EgressSocket()}}
		case master.Agent:
			s.Reads, s.Writes, s.Hidden = []string{c.APIServer.OwnAuthorization()}, agentDirs(c, l), nil
		case master.Balancer:
			own, virtual := c.BalancerSockets(self)
			s.Socket = &units.Socket{Description: "hactl front door", Addresses: append([]string{own}, virtual...)}
		}
		plan.Services = append(plan.Services, h.Supervised(s))
	}
	return plan, nil
}

// RenderUnits returns the systemd unit files of Plan, for the systemd and kernel that on describes.
// Bootstrap installs the same files.
func RenderUnits(c *config.Cluster, name string, l layout.Layout, p master.Binaries, on systemd.Options) ([]units.File, error) {
	plan, err := Plan(c, name, l, p)
	if err != nil {
		return nil, err
	}
	return systemd.RenderPlan(plan, on)
}

// RenderWorker returns the unit files of a balancer on a machine that is not a master. It listens
// on listen (IP:PORT; an empty host is every address), and needs the configuration and the
// certificate of the Kubernetes CA, but no secrets.
func RenderWorker(c *config.Cluster, l layout.Layout, p master.Binaries, listen string, on systemd.Options) ([]units.File, error) {
	metrics := net.JoinHostPort(config.MetricsAddress(""), strconv.Itoa(config.BalancerMetricsPort))
	u := master.FrontDoor(l, p, listen, metrics)
	u.Description = "hactl front door of cluster " + c.Name
	return systemd.RenderPlan(units.Plan{Layout: l, Services: []units.Service{{
		Unit: u, Socket: &units.Socket{Description: u.Description, Addresses: []string{listen}},
		Fingerprint: fingerprint(c, l, config.Master{}, u, release.String()),
	}}}, on)
}

// auditLogDirs returns the directory of the audit log, if extraArgs moves that to another file.
func auditLogDirs(c *config.Cluster) []string {
	if file := c.APIServer.ExtraArgs["audit-log-path"]; filepath.IsAbs(file) && !strings.HasPrefix(file, "/dev/") {
		return []string{filepath.Dir(file)}
	}
	return nil
}

// agentSecrets are secret files named in the configuration that only the agent needs, or programs
// that have them on their command lines.
func agentSecrets(c *config.Cluster, l layout.Layout) []string {
	hidden := []string{l.Under(c.Token.File)}
	for _, file := range []string{c.Etcd.Backup.S3.CredentialsFile, c.Addons.Storage.Backup.S3.CredentialsFile, c.APIServer.TokenAuthFile} {
		if strings.HasPrefix(file, layout.Layout{}.MastersCopies()+"/") {
			file = filepath.Dir(file) // its name changes with its content, which must not restart the other units
		}
		if filepath.IsAbs(file) {
			hidden = append(hidden, file)
		}
	}
	return hidden
}

// agentDirs are the directories outside hactl's own that the agent writes to, according to the
// configuration: the token's, and those of backups.
func agentDirs(c *config.Cluster, l layout.Layout) []string {
	return append([]string{filepath.Dir(l.Under(c.Token.File))}, BackupDirs(l, c)...)
}

// BackupDirs returns the backups' destinations on this machine. c may be nil.
func BackupDirs(l layout.Layout, c *config.Cluster) (dirs []string) {
	if c == nil {
		return nil
	}
	for _, to := range c.Etcd.Backup.To {
		if u, err := url.Parse(to); err == nil && u.Scheme == "dir" {
			dirs = append(dirs, l.Under(u.Path))
		}
	}
	return dirs
}
