package bootstrap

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
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units/systemd"
)

// UnitFile is a unit file's name and content.
type UnitFile struct {
	Name string
	Text []byte
}

// RenderUnits returns all unit files of the master called name, in starting order, for a host
// with the systemd and kernel that on describes. Bootstrap installs the same files.
func RenderUnits(c *config.Cluster, name string, l layout.Layout, p master.Programs, on systemd.Options) ([]UnitFile, error) {
	on.Target = Target
	h, err := master.New(c, name, l, p)
	if err != nil {
		return nil, err
	}
	units, err := h.Units()
	if err != nil {
		return nil, err
	}
	self, _ := c.MasterByName(name)
	var files []UnitFile
	var names []string
	add := func(name string, text []byte, err error) error {
		if err != nil {
			return err
		}
		files, names = append(files, UnitFile{name, text}), append(names, name)
		return nil
	}
	for _, u := range units {
		u.LogFile = "" // log to the journal
		box := systemd.SandboxOf(l, u.Name)
		if u.Name == master.Etcd {
			box.Prepare = h.RenewCommand()
		}
		if u.Name == master.APIServer {
			box.ReadWrite = append(box.ReadWrite, auditLogDirs(c)...)
		}
		if u.Name == master.Agent {
			box.Reads = []string{c.APIServer.OwnAuthorization()}
			for _, folder := range agentFolders(c, l) {
				if !slices.Contains(box.ReadWrite, folder) {
					box.ReadWrite = append(box.ReadWrite, folder)
				}
			}
		} else {
			box.Hidden = append(box.Hidden, agentSecrets(c, l)...)
		}
		if u.Name == master.Balancer {
			box.SocketUnit = Socket
			addresses := []string{c.BalancerAddress(self)}
			if virtual := c.VirtualAddress(); virtual != "" {
				addresses = append(addresses, virtual)
			}
			text, err := systemd.RenderSocket(u.Name, "hactl front door", Target, addresses...)
			if err := add(Socket, text, err); err != nil {
				return nil, err
			}
		}
		on.Fingerprint = fingerprint(c, l, self, u, release.String())
		text, err := systemd.Render(u, box, on)
		if err := add(systemd.FileName(u.Name), text, err); err != nil {
			return nil, err
		}
	}
	text, err := systemd.RenderTarget(Target, "hactl: a master of cluster "+c.Name, names...)
	return files, add(Target, text, err)
}

// RenderWorker returns the unit files of a balancer on a machine that is not a master. It listens
// on listen (IP:PORT; an empty host is every address), and needs the configuration and the
// certificate of the Kubernetes CA, but no secrets.
func RenderWorker(c *config.Cluster, l layout.Layout, p master.Programs, listen string, on systemd.Options) ([]UnitFile, error) {
	metrics := net.JoinHostPort(config.MetricsAddress(""), strconv.Itoa(config.BalancerMetricsPort))
	u := master.FrontDoor(l, p, listen, metrics)
	u.Description, u.LogFile = "hactl front door of cluster "+c.Name, "" // log to the journal
	socket, err := systemd.RenderSocket(u.Name, u.Description, "", listen)
	if err != nil {
		return nil, err
	}
	box := systemd.SandboxOf(l, u.Name)
	box.SocketUnit = Socket
	on.Fingerprint = fingerprint(c, l, config.Master{}, u, release.String())
	service, err := systemd.Render(u, box, on)
	if err != nil {
		return nil, err
	}
	return []UnitFile{{Socket, socket}, {systemd.FileName(u.Name), service}}, nil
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
func agentSecrets(c *config.Cluster, l layout.Layout) []systemd.Hidden {
	hidden := []systemd.Hidden{{Path: l.Under(c.Token.File)}}
	for _, file := range []string{c.Etcd.Backup.S3.CredentialsFile, c.APIServer.TokenAuthFile} {
		if file != "" {
			hidden = append(hidden, systemd.Hidden{Path: file})
		}
	}
	return hidden
}

// agentFolders are the folders outside hactl's own that the agent writes to, according to the
// configuration: the token's, and those of backups.
func agentFolders(c *config.Cluster, l layout.Layout) []string {
	folders := []string{filepath.Dir(l.Under(c.Token.File))}
	for _, place := range c.Etcd.Backup.To {
		if u, err := url.Parse(place); err == nil && u.Scheme == "dir" {
			folders = append(folders, l.Under(u.Path))
		}
	}
	return folders
}
