package clusterid

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestFirstStaysWhileItsClusterAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := First(10 * time.Second)
		accepts := func(cluster uint64) bool {
			return p.check(&etcdserverpb.RangeResponse{Header: &etcdserverpb.ResponseHeader{ClusterId: cluster}}, nil) == nil
		}
		for range 30 {
			if !accepts(0xa) || accepts(0xb) {
				t.Fatalf("with two clusters it is in %q, want a", p.ID())
			}
			time.Sleep(time.Second)
		}
		for range 10 {
			accepts(0xb)
			time.Sleep(time.Second)
		}
		if !accepts(0xb) || accepts(0xa) {
			t.Errorf("after a recovery it is in %q, want b", p.ID())
		}
	})
}
