package member

import (
	"context"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// history returns the answer to GET /v1/etcd/history.
func (a *Agent) history(ctx context.Context, index uint64) (etcddata.History, error) {
	h, err := etcddata.ReadHistory(a.cfg.Layout.State(), a.cfg.Layout.EtcdData(), index)
	if h.Serves { // otherwise the question would wait for a quorum
		ctx, cancel := context.WithTimeout(ctx, markTimeout)
		defer cancel()
		st, err := statusOf(ctx, a.etcd.members[a.etcd.own])
		h.Led = err == nil && st.Leader != 0
	}
	return h, err
}

// rolledBack returns why the member, which does not serve, cannot continue with data from an older disk
// image, or "". It also reports whether the others can spare it.
func (r *rejoiner) rolledBack(ctx context.Context, in etcddata.Intent) (why string, spared bool) {
	why, id := etcddata.Outdated(r.etcd.StateDir), in.MemberID
	if why == "" && in.State != etcddata.Removed {
		return "", false
	}
	ms, err := r.admin.Members(ctx)
	if err != nil {
		return why, false
	}
	if successor, ok := etcdadmin.Successor(ms, in, r.etcd); ok {
		why, id = "its data are from before it was last rebuilt, as after a return to an older disk image", successor
	}
	_, spared = etcdadmin.MayRebuild(ms, id, r.etcd.PeerURL)
	return why, spared
}
