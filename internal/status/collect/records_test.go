package collect

import (
	"testing"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestAddonsFromAnyMember(t *testing.T) {
	c := etcdtest.StartProcesses(t, 1, etcdtest.Options{TLS: true})
	col := must.Get(New(Config{Cluster: cluster("127.0.0.254", c.Members[0].Address), EtcdTLS: c.TLS(), Node: dead}))(t)
	col.call = patience
	store, _ := addons.NewStore(c.Client(), make([]byte, 32))
	objects, _ := manifest.Parse("x", []byte("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"))
	must.Get(store.Update(t.Context(), "shop", objects, nil))(t)
	if got := col.addons(t.Context()); len(got) != 1 || got[0].Name != "shop" || got[0].State != addons.Pending || got[0].Objects != 1 {
		t.Errorf("got %+v", got)
	}
}
