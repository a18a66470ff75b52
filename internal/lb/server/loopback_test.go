package server

import (
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestOnlyNodesServeLoopback(t *testing.T) {
	for name, c := range map[string]struct {
		cluster *config.Cluster
		address string
		joined  bool
		want    string
	}{
		"no node":            {config.Default(), "10.0.0.1", false, ""},
		"by mastersAsNodes":  {config.DefaultV1(), "10.0.0.1", false, "127.0.0.1:6443"},
		"by join --worker":   {config.Default(), "10.0.0.1", true, "127.0.0.1:6443"},
		"one of hactl dev's": {config.DefaultV1(), "127.0.1.1", false, ""},
	} {
		l := layout.Layout{Root: t.TempDir()}
		if c.joined {
			must.Do(t, atomicfile.MkdirWrite(filepath.Join(l.State(), layout.WorkerJournalName), nil, 0o600, 0o700))
		}
		c.cluster.Masters = []config.Master{{Name: "m1", Address: c.address}}
		var o Options
		if o.OnMaster(l, c.cluster, "m1"); o.Loopback != c.want {
			t.Errorf("%s: %q", name, o.Loopback)
		}
	}
}

func TestAllAddressesNeedOneSocket(t *testing.T) {
	c, l := config.Default(), layout.Layout{Root: t.TempDir()}
	c.Masters = []config.Master{{Name: "m1", Address: "192.0.2.1"}}
	c.FrontDoor.Host, c.FrontDoor.Virtual, c.FrontDoor.AllAddresses = "192.0.2.9", true, true
	must.Do(t, atomicfile.MkdirWrite(filepath.Join(l.State(), layout.WorkerJournalName), nil, 0o600, 0o700))
	var o Options
	if o.OnMaster(l, c, "m1"); len(o.Listen) != 1 || o.Listen[0] != ":6443" || o.Virtual != nil || o.Loopback != "" {
		t.Errorf("it listens at %q, %q and %q", o.Listen, o.Virtual, o.Loopback)
	}
}
