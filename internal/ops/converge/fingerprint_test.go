package converge

import (
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
)

// A member reads its switches only when it starts. The agent's need no restart of etcd.
func TestADisabledAdditionRestartsTheMember(t *testing.T) {
	without := func(off ...config.Addition) string {
		c := config.Default()
		c.Etcd.Disable = off
		return fingerprint(c, layout.Layout{}, config.Master{}, units.Unit{Name: master.Etcd}, "v1")
	}
	for _, a := range config.Additions() {
		if got, want := without(a) != without(), a != config.StandIn && a != config.AutoRebuild; got != want {
			t.Errorf("%s: a new process is needed: %v, want %v", a, got, want)
		}
	}
}
