package member

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Records answers other masters' questions about the data of this master's member.
type Records struct {
	Cluster *config.Cluster
	Layout  layout.Layout
	Self    *clientv3.Client // connected to this master's member
}

// History returns the answer to GET /v1/etcd/history.
func (r Records) History(ctx context.Context, index uint64) (etcddata.History, error) {
	h, err := etcddata.ReadHistory(r.Layout.State(), r.Layout.EtcdData(), index)
	if h.Serves { // otherwise the request would wait for a quorum
		h.Led = etcdconn.HasLeader(ctx, r.Self)
	}
	return h, err
}

// Generation returns the answer to GET /v1/generation.
func (r Records) Generation(context.Context) (etcddata.ReportedGeneration, error) {
	g, err := etcddata.ReadGeneration(r.Layout.State())
	masters := map[string]string{}
	for _, m := range r.Cluster.Masters {
		masters[m.Name] = m.Address
	}
	return etcddata.ReportedGeneration{Generation: g, Masters: masters}, err
}

// Holding returns what data this master has.
func (r Records) Holding(context.Context) (etcddata.Holding, error) {
	return etcddata.ReadHolding(r.Layout.State(), r.Layout.EtcdData()), nil
}

// Discard records the order to discard the member's data. The Rejoiner carries it out.
func (r Records) Discard(d etcddata.Discard) error { return d.Order(r.Layout.State()) }
