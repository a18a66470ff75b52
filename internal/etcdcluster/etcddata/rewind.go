package etcddata

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
)

type rewind struct {
	ClusterID string `json:"clusterID"`
}

// NoteRewind records that this machine is about to give up its history for that of the cluster with this ID,
// whose revision was not raised for that. Its clients would wait for revisions that do not come.
func NoteRewind(stateDir, clusterID string) error {
	return writeJSON(stateDir, layout.EtcdRewoundName, rewind{clusterID})
}

// Rewound reports whether the machine is in the cluster that NoteRewind has named. The next generation ends that.
func Rewound(stateDir string) bool {
	r, err := jsonfile.Read[rewind](filepath.Join(stateDir, layout.EtcdRewoundName))
	if err != nil {
		return false
	}
	in, err := ReadIntent(stateDir)
	return err == nil && in.ClusterID == r.ClusterID
}
