package config

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"
)

// VolumeBackup configures restic's copies of the built-in volumes.
type VolumeBackup struct {
	To       string        `yaml:"to,omitdefault"`       // a URL; empty: there are no copies
	Every    time.Duration `yaml:"every,omitdefault"`    // default 15m
	Daily    int           `yaml:"daily,omitdefault"`    // for how many days one copy is kept; default 7
	MaxPause time.Duration `yaml:"maxPause,omitdefault"` // of a volume's pods, for one copy; default 3s
	S3       S3            `yaml:"s3,omitdefault"`
}

// On reports whether volumes are copied.
func (b VolumeBackup) On() bool { return b.To != "" }

// WithDefaults returns b with all its values.
func (b VolumeBackup) WithDefaults() VolumeBackup {
	b.Every, b.Daily, b.MaxPause = cmp.Or(b.Every, 15*time.Minute), cmp.Or(b.Daily, 7), cmp.Or(b.MaxPause, 3*time.Second)
	return b
}

func (k *checker) volumeBackup(c *Cluster) {
	const at = "addons.storage.backup."
	if c.Addons.Storage.Backup == (VolumeBackup{}) {
		return
	}
	b := c.Addons.Storage.Backup.WithDefaults()
	if b.Every < 30*time.Second {
		k.bad(at+"every", b.Every, "must be at least 30s")
	}
	if b.Daily < 0 {
		k.bad(at+"daily", b.Daily, "must be 1 or more")
	}
	if b.MaxPause < 0 || b.MaxPause > time.Minute {
		k.bad(at+"maxPause", b.MaxPause, "must be above 0, and at most 1m")
	}
	k.s3(at+"s3.", b.S3)
	to, err := ParseDestination(b.To)
	switch {
	case err != nil:
		k.bad(at+"to", "", "%s", strings.ReplaceAll(err.Error(), "etcd.backup.", at)) // the value may hold a password
		return
	case to.overlaps(Destination{Path: c.Addons.Storage.Dir()}):
		k.bad(at+"to", b.To, "must be apart from the volumes' own directory")
	case to.Bucket != "" && slices.Contains([]string{"", c.Etcd.Backup.S3.CredentialsFile}, b.S3.CredentialsFile):
		k.bad(at+"s3.credentialsFile", b.S3.CredentialsFile,
			"must name a file with keys of its own: the nodes get them, and must not reach the control plane's backups")
	}
	for _, text := range c.Etcd.Backup.To {
		if other, err := ParseDestination(text); err == nil && to.overlaps(other) {
			k.bad(at+"to", b.To, "must be apart from %s: the nodes write here, and must not reach the control plane's backups", text)
		}
	}
}

// overlaps reports whether either destination is inside the other.
func (d Destination) overlaps(other Destination) bool {
	folder := func(p string) string { return strings.TrimSuffix(path.Join("/", p), "/") + "/" }
	a, b := folder(d.Path), folder(other.Path)
	nested := strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
	return d.Bucket == other.Bucket && nested
}
