package etcdrestore

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Aside is a directory with a member's old data, which PutBack can put back.
type Aside struct {
	Dir     string
	Written time.Time // when the data was last written; zero: unknown

	moved      string // the time in the directory's name
	intent     etcddata.Intent
	generation *etcddata.Generation // nil: not recorded
}

// String says which data this is: "generation 1, founded; last written at …".
func (a Aside) String() string {
	text := "cluster " + a.intent.ClusterID
	if a.generation != nil {
		text = a.generation.String()
	}
	if !a.Written.IsZero() {
		text += "; last written at " + a.Written.Format(time.RFC3339)
	}
	return text
}

// ClusterID is the ID of the etcd cluster whose data this is.
func (a Aside) ClusterID() string { return a.intent.ClusterID }

// Generation returns as much as is recorded about this data's generation.
func (a Aside) Generation() etcddata.Generation {
	return *cmp.Or(a.generation, &etcddata.Generation{ClusterID: a.ClusterID()})
}

// Follows reports whether this data began with a restore or a recovery that replaced the cluster.
func (a Aside) Follows(clusterID string) bool {
	return a.generation != nil && slices.Contains(a.generation.Ancestors, clusterID)
}

// Replaced reports whether the data was moved aside for a new member, and not by a restore.
func (a Aside) Replaced() bool { return strings.Contains(filepath.Base(a.Dir), etcddata.ReplaceMark) }

// CheckStopped refuses the command while cfg's member runs. Commands call it before they replace
// files that the member uses.
func CheckStopped(cfg etcdconf.Config, command string) error {
	unlock, err := etcddata.Lock(cfg.StateDir)
	if err != nil {
		return stillRuns(command, cfg, err)
	}
	unlock()
	return nil
}

// ReadAside returns what is in a directory with old data, or fs.ErrNotExist if it has none with an
// intent.
func ReadAside(dir string) (Aside, error) {
	a, data := Aside{Dir: dir}, filepath.Join(dir, etcddata.MemberDir)
	var err error
	if a.intent, err = etcddata.ReadIntent(data); err != nil {
		return a, fmt.Errorf("old data in %s: %w", dir, err)
	}
	if a.generation, err = etcddata.RecordedGeneration(data, a.intent.ClusterID); err != nil {
		return a, fmt.Errorf("old data in %s: %w", dir, err)
	}
	a.Written, _ = etcddata.LastWrite(dir)
	return a, nil
}

// ListAside returns the old data of the member with this data directory, what was moved last
// first.
func ListAside(dataDir string) []Aside {
	var all []Aside
	for _, beside := range []string{dataDir, filepath.Join(dataDir, filepath.Base(dataDir))} { // the second for a mounted disk
		for _, mark := range []string{etcddata.RestoreMark, etcddata.ReplaceMark} {
			dirs, _ := filepath.Glob(beside + mark + "*")
			for _, dir := range dirs {
				if a, err := ReadAside(dir); err == nil {
					a.moved = strings.TrimPrefix(dir, beside+mark)
					all = append(all, a)
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b Aside) int { return cmp.Compare(b.moved, a.moved) })
	return all
}

// HighestAside returns the highest revision in the old data of the member with this data directory.
func HighestAside(dataDir string) (highest int64) {
	for _, a := range ListAside(dataDir) {
		revision, _ := etcddata.LastRevision(datadir.ToBackendFileName(a.Dir)) // it may be there because it is damaged
		if revision < 1<<53 {
			highest = max(highest, revision)
		}
	}
	return highest
}
