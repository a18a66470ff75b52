package config

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/internal/base/secret"
)

// FileField is a field that names a file.
type FileField struct {
	Name string
	Path *string
}

// MastersFiles returns the fields that are set, and name a file which only the masters read. An absolute path is
// one on the masters. Any other is on the administrator's machine, and hactl apply replaces it by that of a copy.
func (c *Cluster) MastersFiles() (set []FileField) {
	a, backups, volumes := &c.APIServer, &c.Etcd.Backup.S3, &c.Addons.Storage.Backup.S3
	all := []FileField{
		{"apiServer.abacPolicyFile", &a.ABACPolicyFile},
		{"apiServer.tokenAuthFile", &a.TokenAuthFile},
		{"apiServer.authenticationFile", &a.AuthenticationFile},
		{"apiServer.authorizationFile", &a.AuthorizationFile},
		{"etcd.backup.s3.caFile", &backups.CAFile},
		{"etcd.backup.s3.credentialsFile", &backups.CredentialsFile},
		{"addons.storage.backup.s3.caFile", &volumes.CAFile},
		{"addons.storage.backup.s3.credentialsFile", &volumes.CredentialsFile},
	}
	if a.OIDC != nil {
		all = append(all, FileField{"apiServer.oidc.caFile", &a.OIDC.CAFile})
	}
	for _, f := range all {
		if *f.Path != "" {
			set = append(set, f)
		}
	}
	return set
}

func (k *checker) mastersFiles(c *Cluster) {
	for _, f := range c.MastersFiles() {
		if !filepath.IsAbs(*f.Path) && !secret.IsName(*f.Path) { // it may be the file's content, so it is not quoted
			k.bad(f.Name, "", "must be evidently a path: begin it with ./ for a file beside this one, or with / for one on the masters")
		}
	}
}

// Uncopied reports the MastersFiles that are on the administrator's machine, so that a master cannot run with c.
func (c *Cluster) Uncopied() []*FieldError {
	k := &checker{}
	for _, f := range c.MastersFiles() {
		if !filepath.IsAbs(*f.Path) {
			k.bad(f.Name, "", "must be an absolute path on a master")
		}
	}
	return k.faults
}

// AtDesk returns where a file is on the administrator's machine. A relative path begins at dir.
func AtDesk(file, dir string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(file, "~/") {
		return filepath.Join(home, file[2:])
	}
	if file == "" || filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(dir, file)
}
