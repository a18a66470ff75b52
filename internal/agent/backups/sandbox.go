package backups

import (
	"net/url"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/systemd"
)

// properties returns the properties of the unit that runs a backup command. It ends with the agent.
func properties(c *config.Cluster, l layout.Layout) func(self string, args []string) ([]string, error) {
	return func(self string, args []string) ([]string, error) {
		box, named := sandbox(args[1], c, l)
		confined, err := systemd.Confined(box, append([]string{self}, named...)...)
		return append(confined, "--property=PartOf=hactl-agent.service"), err
	}
}

// sandbox returns the sandbox of a backup command, and the configured paths that it can
// access, including the targets of symbolic links. The command that makes a backup can read the
// shared keys, which are part of it; the one that does a test restore can only read the recovery
// key, and run kube-apiserver; the one that copies only talks to etcd and the other agents.
//
// All run as the host's root, so that they can write into other users' directories: a backup
// directory may belong to anybody.
func sandbox(command string, c *config.Cluster, l layout.Layout) (systemd.Sandbox, []string) {
	own := filepath.Dir(filepath.Join(l.PKI(), pki.RecoveryKeyFile))
	box := systemd.Sandbox{ReadWrite: []string{own}, SystemBus: true, Capabilities: "CAP_DAC_OVERRIDE", NetworkMounts: true, Nice: 19, OOMScoreAdjust: 500}
	needs := []string{own}
	hide := append(systemd.Powers(), l.Run(), l.Logs(), filepath.Dir(l.BackendsFile()))
	if command == "stream" { // it makes full backups, too, but must not fall behind
		command, box.Nice = "save", 0
	}
	switch command {
	case "save":
		needs = append(needs, etcdconf.ClientFiles(l).Key)
		for _, name := range pki.SharedFiles() {
			needs = append(needs, filepath.Join(l.PKI(), filepath.FromSlash(name)))
		}
		hide = append(hide, l.TestRestoreDir())
	case "copy":
		box.ReadWrite, needs = nil, append(needs, etcdconf.ClientFiles(l).Key)
		hide = append(hide, l.TestRestoreDir(), l.Under(c.Token.File), kube.EncryptionFile(l))
	default:
		box.ReadWrite, box.Memory = nil, l.TestRestoreMemory()
		box.Children = true // kube-apiserver
		hide = append(hide, l.EtcdData(), l.Under(c.Token.File), kube.EncryptionFile(l))
	}
	for _, s := range pki.Secrets(l.PKI(), l.Kubernetes()) {
		if !slices.Contains(needs, s.Path) {
			hide = append(hide, s.Path)
		}
	}
	for _, path := range hide {
		box.Hidden = append(box.Hidden, systemd.Hidden{Path: path})
	}
	for _, to := range c.Etcd.Backup.To {
		if u, err := url.Parse(to); err == nil && u.Scheme == "dir" {
			box.Destinations = append(box.Destinations, backup.FollowLinks(l.Under(u.Path))...)
		}
	}
	s3 := c.Etcd.Backup.S3
	files := slices.DeleteFunc([]string{s3.CAFile, s3.CredentialsFile}, func(file string) bool { return file == "" })
	if command == "save" {
		files = append(master.NamedFiles(c), l.Under(c.Token.File))
	} else {
		files = append(files, filepath.Join(c.Kubernetes.BinDir, master.APIServer))
	}
	if box.Children { // its API server decrypts with them
		files = append(files, kube.KMSSockets(l, c)...)
	}
	if file := c.ProxyConfig().CredentialsFile; file != "" {
		files = append(files, file)
	}
	named := slices.Clone(box.Destinations)
	for _, file := range files {
		named = append(named, backup.FollowLinks(file)...)
	}
	return box, named
}
