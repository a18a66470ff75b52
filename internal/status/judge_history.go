package status

import (
	"fmt"
	"strings"
)

// Cache is what a master's API server serves, as its agent last compared it with etcd.
type Cache struct {
	Revision int64  `json:"revision"`
	Stale    string `json:"stale,omitempty"` // how it differs from etcd; empty: it does not
}

// histories reports members that stay out, or are being rebuilt, while the cluster still lists them.
func (j *judge) histories() {
	for i := range j.r.Masters {
		switch m := &j.r.Masters[i]; {
		case m.OwnEtcd == nil:
		case m.OwnEtcd.Diverged != "" && m.OwnEtcd.Rejoins == "":
			hint := "to keep them, and discard what the others wrote since: " + j.hint.keep(m.Name)
			if leader := j.r.Etcd.Leader; leader != "" {
				hint += "; to discard them: " + j.hint.keep(leader)
			}
			j.add(LevelDegraded, CodeEtcdDiverged, m.Name, hint, "the etcd member of %s keeps its data, and needs operator action: %s", m.Name, m.OwnEtcd.Diverged)
		case j.r.Etcd.Membership == Yes && j.r.isMember(m.Name):
			j.explainNoMember(m)
		}
	}
	j.rewound()
}

// rewound reports once that the cluster's revision has to be bumped.
func (j *judge) rewound() {
	for _, m := range j.r.Masters {
		if m.OwnEtcd != nil && m.OwnEtcd.Rewound {
			j.add(LevelDegraded, CodeEtcdRewound, m.Name, j.hint.hactl(m.Name, "recover --bump-revision"),
				"%s has served revisions that etcd no longer has, so kubelets and controllers may miss changes", m.Name)
			return
		}
	}
}

// caches reports API servers that are ready, but serve other data than etcd has.
func (j *judge) caches() {
	for _, m := range j.r.Masters {
		if m.Cache == nil || m.Cache.Stale == "" {
			continue
		}
		hint := j.hint.on(m.Name, "systemctl restart kube-apiserver")
		if j.hint.dev {
			hint = j.hint.devCommand("kill", m.Name, "kube-apiserver")
		}
		j.add(LevelDegraded, CodeAPIServerStale, m.Name+"/kube-apiserver", hint, "the API server of %s serves stale data: %s", m.Name, m.Cache.Stale)
	}
}

// keep returns the command that brings all masters into the cluster of this one.
func (h hints) keep(master string) string { return h.hactl(master, "recover --keep "+master) }

// oneCluster returns how to make one cluster of several.
func (h hints) oneCluster(clusters [][]string) string {
	var choices []string
	for _, masters := range clusters {
		choices = append(choices, fmt.Sprintf("to keep that of %s: %s", strings.Join(masters, " and "), h.keep(masters[0])))
	}
	return strings.Join(choices, "; ")
}
