package etcddata

import (
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/mesh/clusterid"
)

// settled is the age from which another write would give a file another time. Some file systems count in seconds.
const settled = 2 * time.Second

// Pin returns what keeps a client in the cluster of the machine with this state directory. Each of the
// client's calls looks at the intent twice, so the file is only read again if it may have changed.
func Pin(stateDir string) clusterid.Pin {
	type reading struct {
		file fs.FileInfo
		id   string
	}
	var last atomic.Pointer[reading]
	return clusterid.Pin{ID: func() string {
		now := time.Now()
		file, missing := os.Stat(IntentFile(stateDir))
		if r := last.Load(); r != nil && missing == nil && os.SameFile(file, r.file) && file.ModTime().Equal(r.file.ModTime()) {
			return r.id
		}
		in, err := ReadIntent(stateDir) // a spare has none
		if missing == nil && err == nil && now.Sub(file.ModTime()) > settled {
			last.Store(&reading{file, in.ClusterID})
		} else {
			last.Store(nil)
		}
		return in.ClusterID
	}}
}
