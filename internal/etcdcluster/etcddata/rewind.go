package etcddata

import "github.com/hactl/hactl/internal/config/layout"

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
	var r rewind
	if !readJSON(stateDir, layout.EtcdRewoundName, &r) {
		return false
	}
	in, err := ReadIntent(stateDir)
	return err == nil && in.ClusterID == r.ClusterID
}
