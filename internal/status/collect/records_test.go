package collect

import (
	"testing"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/test/etcdtest"
)

func TestAddonsFromAnyMember(t *testing.T) {
	c := etcdtest.StartProcesses(t, 1, etcdtest.Options{TLS: true})
	col, err := New(Config{Cluster: cluster("127.0.0.254", c.Members[0].Address), EtcdTLS: c.TLS(), Node: dead})
	if err != nil {
		t.Fatal(err)
	}
	col.call = patience
	store, _ := addons.NewStore(c.Client(), make([]byte, 32))
	objects, _ := manifest.Parse("x", []byte("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"))
	if _, err := store.Update(t.Context(), "shop", objects, nil); err != nil {
		t.Fatal(err)
	}
	if got := col.addons(t.Context()); len(got) != 1 || got[0].Name != "shop" || got[0].State != addons.Pending || got[0].Objects != 1 {
		t.Errorf("got %+v", got)
	}
}
