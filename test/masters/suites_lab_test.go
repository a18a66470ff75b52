//go:build lab && matrix

package masters

import (
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/whole"
)

// The other tests use one Debian release. This one runs a cluster on each of the others, and reboots a
// master.
func TestSuites(t *testing.T) {
	life := func(t *testing.T, m *masters) {
		m.apply(t, "", three...)
		m.frontDoors(t, three...)
		must.Do(t, m.Host(2).Reboot(t.Context()))
		m.healthy(t, three...)
	}
	t.Run("bullseye", func(t *testing.T) { // its containerd is too old for a node
		life(t, upWith(t, hosts.Config{Suite: "bullseye"}))
	})
	t.Run("trixie", func(t *testing.T) {
		m := upNodes(t, whole.Options{Lab: hosts.Config{Suite: "trixie"}})
		life(t, m)
		m.addonsReady(t)
	})
}
