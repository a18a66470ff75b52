package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
	"time"
)

// Format is the version of the format that this program writes, and the newest that it can read.
const Format = 1

// Entries of the archive, in this order. FilesDir contains one entry for each file.
const (
	manifestName = "manifest.json"
	filesDir     = "files/"
	snapshotName = "etcd/snapshot.db"
	sumsName     = "sums.json"
)

// Limits for what is read into memory.
const (
	maxManifest = 1 << 20
	maxFiles    = 1000
	maxFileSize = 16 << 20 // for all files together
)

// Manifest describes a backup. It is the first entry, so that it can be read without the rest.
type Manifest struct {
	APIVersion string `json:"apiVersion"` // hactl/v1alpha1
	Kind       string `json:"kind"`       // Backup
	Format     int    `json:"format"`

	Cluster string    `json:"cluster"`        // the cluster's name
	ID      string    `json:"id"`             // identifies the cluster's data; a restored cluster keeps it
	EtcdID  string    `json:"etcdClusterID"`  // the etcd cluster of the snapshot
	Made    time.Time `json:"made"`           // by the clock of MadeBy
	MadeBy  string    `json:"madeBy"`         // the master that wrote it
	Source  string    `json:"snapshotMember"` // the etcd member that provided the snapshot
	// Revision: the snapshot contains every write up to this one, and possibly a few later ones.
	Revision int64    `json:"revision"`
	Keys     int64    `json:"keys"`          // the number of keys at Revision
	Size     int64    `json:"snapshotBytes"` // of the snapshot, as received from etcd
	Members  []Member `json:"members"`
	Versions Versions `json:"versions"`
}

// Member is an etcd member of the cluster that was backed up.
type Member struct {
	Name     string   `json:"name"`
	ID       string   `json:"id"`
	Role     string   `json:"role"`
	PeerURLs []string `json:"peerURLs"`
}

// Addresses returns the names of the Members, by address.
func (m Manifest) Addresses() map[string]string {
	at := map[string]string{}
	for _, member := range m.Members {
		for _, text := range member.PeerURLs {
			if u, err := url.Parse(text); err == nil {
				at[u.Hostname()] = member.Name
			}
		}
	}
	return at
}

// Versions are the versions of the cluster's binaries.
type Versions struct {
	Hactl      string `json:"hactl"`
	Etcd       string `json:"etcd"`
	Kubernetes string `json:"kubernetes"`
}

const (
	apiVersion = "hactl/v1alpha1"
	kind       = "Backup"
)

// parseManifest returns ErrNewer for a newer format, whatever else the manifest contains.
func parseManifest(text []byte) (Manifest, error) {
	var head struct {
		Kind   string `json:"kind"`
		Format int    `json:"format"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return Manifest{}, fmt.Errorf("%w: its manifest: %w", ErrDamaged, err)
	}
	switch {
	case head.Kind != kind || head.Format < 1:
		return Manifest{}, fmt.Errorf("%w: its manifest is of kind %.50q, format %d", ErrNotBackup, head.Kind, head.Format)
	case head.Format > Format:
		return Manifest{}, fmt.Errorf("%w: it has format %d, this hactl reads up to %d", ErrNewer, head.Format, Format)
	}
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return Manifest{}, fmt.Errorf("%w: its manifest: %w", ErrDamaged, err)
	}
	if m.Size < 0 || m.Made.IsZero() {
		return Manifest{}, fmt.Errorf("%w: its manifest says neither when it was made nor how large it is", ErrDamaged)
	}
	return m, nil
}

// sum is what the last entry says about one of the others.
type sum struct {
	Name   string `json:"name"`
	Size   int64  `json:"sizeBytes"`
	SHA256 string `json:"sha256"`
}

type sums struct {
	Entries []sum `json:"entries"`
}

// checkFileName accepts paths below a master's root, such as "etc/kubernetes/pki/ca.crt".
func checkFileName(name string) error {
	leadsOut := path.IsAbs(name) || name == ".." || strings.HasPrefix(name, "../")
	if name == "" || name == "." || leadsOut || path.Clean(name) != name || strings.ContainsRune(name, 0) {
		return errors.New("not a clean relative path")
	}
	return nil
}
