package member

import (
	"context"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Records answers other masters' questions about the data of this master's member.
type Records struct {
	part.Env
}

// History returns the answer to GET /v1/etcd/history.
func (r Records) History(ctx context.Context, index uint64) (etcddata.History, error) {
	h, err := etcddata.ReadHistory(r.Layout.State(), r.Layout.EtcdData(), index)
	if h.Serves { // otherwise the request would wait for a quorum
		h.Led = etcdconn.HasLeader(ctx, r.Etcd.Own())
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

// DataState returns the state of the member's data directory.
func (r Records) DataState(context.Context) (etcddata.DataStatus, error) {
	return etcddata.ReadDataStatus(r.Layout.State(), r.Layout.EtcdData()), nil
}

// Discard records the order to discard the member's data. The Rejoiner carries it out.
func (r Records) Discard(d etcddata.Discard) error { return d.Request(r.Layout.State()) }
