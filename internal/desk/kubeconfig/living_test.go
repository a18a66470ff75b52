package kubeconfig

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestOnlyTheClustersOwnServersShowThatItLives(t *testing.T) {
	k := newKeys(t)
	o := k.options(t)
	if hosts, _ := Reachable(t.Context(), o.Path, true); hosts != nil {
		t.Errorf("without a file: %v", hosts)
	}
	servers := k.serveAll(t, o)
	o.Cluster.FrontDoor.Host = "127.203.39.9"
	k.serve(t, "vip", o.Cluster.EndpointAddress(o.Cluster.Masters[0]))
	write(t, o, true)
	servers[1].notReady.Store(true)
	servers[2].Close()
	newKeys(t).serve(t, "stranger", servers[2].Addr().String())
	for endpoint, want := range map[bool][]string{false: {"127.203.39.1", "127.203.39.2"}, true: {"127.203.39.1", "127.203.39.2", "127.203.39.9"}} {
		if hosts, ca := Reachable(t.Context(), o.Path, endpoint); !slices.Equal(hosts, want) || len(ca) == 0 {
			t.Errorf("with the endpoint %v: %v, want %v", endpoint, hosts, want)
		}
	}
}

func TestAFileForOtherMastersIsKept(t *testing.T) {
	o := newKeys(t).options(t)
	write(t, o, true)
	o.Cluster.Masters = o.Cluster.Masters[:1]
	write(t, o, true)
	if _, err := os.Stat(o.Path + ".before-hactl"); err == nil {
		t.Error("a copy was kept, although a master stays")
	}
	before := must.Get(os.ReadFile(o.Path))(t)
	o.Cluster.Masters[0].Address = "127.203.39.7"
	write(t, o, true)
	if kept, err := os.ReadFile(o.Path + ".before-hactl"); !bytes.Equal(kept, before) {
		t.Errorf("the old file was not kept: %v", err)
	}
}
