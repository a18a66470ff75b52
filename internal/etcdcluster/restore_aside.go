package etcdcluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// The names of folders with old data consist of the data folder's, one of these, and the time.
const (
	restoreMark = ".before-restore-"
	replaceMark = ".replaced-"
)

// Aside is a folder with a member's old data, which PutBack can put back.
type Aside struct {
	Dir     string
	Written time.Time // when the data were last written; zero: unknown

	moved      string // the time in the folder's name
	intent     Intent
	generation *Generation // nil: not recorded
}

// String says which data these are: "generation 1, founded; last written at …".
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

// ClusterID is the ID of the etcd cluster whose data these are.
func (a Aside) ClusterID() string { return a.intent.ClusterID }

// Follows reports whether these data began with a restore or a recovery that replaced the cluster.
func (a Aside) Follows(clusterID string) bool {
	return a.generation != nil && slices.Contains(a.generation.Ancestors, clusterID)
}

// Replaced reports whether the data were moved aside for a new member, and not by a restore.
func (a Aside) Replaced() bool { return strings.Contains(filepath.Base(a.Dir), replaceMark) }

// CheckStopped refuses the command while cfg's member runs. Commands call it before they replace
// files that the member uses.
func CheckStopped(cfg Config, command string) error {
	unlock, err := lockState(cfg.StateDir)
	if err != nil {
		return stillRuns(command, cfg.Name, err)
	}
	unlock()
	return nil
}

// ReadAside returns what is in a folder with old data, or fs.ErrNotExist if it has none with an
// intent.
func ReadAside(dir string) (Aside, error) {
	a, data := Aside{Dir: dir}, filepath.Join(dir, memberDir)
	var err error
	if a.intent, err = ReadIntent(data); err != nil {
		return a, fmt.Errorf("old data in %s: %w", dir, err)
	}
	if a.generation, err = recordedGeneration(data, a.intent.ClusterID); err != nil {
		return a, fmt.Errorf("old data in %s: %w", dir, err)
	}
	a.Written, _ = lastWrite(dir)
	return a, nil
}

// ListAside returns the old data of the member with this data folder, those that were moved last
// first.
func ListAside(dataDir string) []Aside {
	var all []Aside
	for _, beside := range []string{dataDir, filepath.Join(dataDir, filepath.Base(dataDir))} { // the second for a mounted disk
		for _, mark := range []string{restoreMark, replaceMark} {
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

// labelData writes the intent and the generation among the machine's data, which are about to be
// moved aside.
func labelData(cfg Config) error {
	dir := filepath.Join(cfg.DataDir, memberDir)
	intent, err := os.ReadFile(IntentFile(cfg.StateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = atomicfile.Write(IntentFile(dir), intent, 0o600)
	}
	if err != nil {
		return err
	}
	if g, err := ReadGeneration(cfg.StateDir); err == nil {
		return g.Save(dir)
	}
	return nil // it never was a member
}
