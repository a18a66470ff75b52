package restore

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube/stored"
)

// staleStatus introduces the resources whose present status is unknown.
const staleStatus = "if one of these still has its volumes and has failed over since, its operator promotes the former primary again, which can lose commits"

// replaceData replaces this machine's data with p.
func (r *run) replaceData(p *etcdrestore.Prepared) (err error) {
	if r.wasMaster() {
		kept, err := r.keepOperatorState(p)
		if err != nil {
			return err
		}
		r.warnOf(staleStatus, slices.DeleteFunc(slices.Clone(r.src.repeats.Operated), func(name string) bool { return slices.Contains(kept, name) }))
	}
	if !r.cluster.IsPractice() {
		if err := p.HoldPods(); err != nil {
			return err
		}
	}
	r.result.Etcd, err = p.Begin()
	return err
}

// wasMaster reports whether this machine has served the backup's cluster. A practice copy has the same objects,
// but has never seen their volumes.
func (r *run) wasMaster() bool {
	own, _ := etcddata.ReadGeneration(r.layout.State()) // an empty machine has none
	_, listed := r.src.Manifest.Addresses()[r.self.Address]
	sameCluster := own.ClusterID != "" && own.ClusterID == r.src.Manifest.EtcdID
	return listed || sameCluster
}

// keepOperatorState carries what belongs to the present volumes over from this machine's data into p, and names the
// resources and the leader records.
// Damaged data only warns, since it may be the reason for the restore.
func (r *run) keepOperatorState(p *etcdrestore.Prepared) (kept []string, err error) {
	prefix := etcdconf.KubernetesKeysOf(r.cluster).Dir() + "/"
	all, err := p.Read(func(key string) bool {
		return strings.HasPrefix(key, prefix+claims+"/") || strings.HasPrefix(key, prefix+"statefulsets/")
	})
	namespaces := map[string]bool{} // those with state
	for _, o := range decodeObjects(all, prefix) {
		namespaces[o.key.Namespace] = true
	}
	if err != nil || len(namespaces) == 0 {
		return nil, err
	}
	wanted := func(key string) bool {
		k, ok := stored.ParseKey(strings.TrimPrefix(key, prefix))
		mayStay := k.Group != "" || slices.Contains([]string{claims, pods, leases, "endpoints", "configmaps"}, k.Resource)
		nearState := ok && namespaces[k.Namespace] && mayStay
		return nearState || k.Type() == "nodes"
	}
	restored, err := p.Read(wanted)
	if err != nil {
		return nil, err
	}
	present, written, err := p.ReadReplaced(wanted)
	if errors.Is(err, etcddata.ErrInUse) {
		return nil, err
	} else if err != nil {
		r.src.warn("this machine's old data cannot tell the present state of databases: " + err.Error())
	}
	c := change{decodeObjects(restored, prefix), decodeObjects(present, prefix), prefix}
	values, kept, err := carryOver(c.restored, c.present)
	if err != nil {
		return nil, err
	}
	records, names := c.leaderRecords()
	maps.Copy(values, records)
	maps.Copy(values, c.recreatedPods())
	kept = append(kept, names...)
	if len(kept) > 0 {
		r.say("Not taken back: the status of %s stays as %s had it at %s\n", plain.Text(r.listed(kept)), r.self.Name, written.UTC().Format(time.RFC3339))
	}
	return kept, p.Update(restored, values)
}
