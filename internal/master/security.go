package master

import (
	"cmp"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// SecurityOf returns c.Security with the defaults of the cluster whose keys the master l has.
func SecurityOf(l layout.Layout, c *config.Cluster) config.Security {
	def := config.Legacy
	if pki.StrictByDefault(l.PKI()) {
		def = config.Strict
	}
	return config.Security{ConfigMaps: cmp.Or(c.Security.ConfigMaps, def), Singletons: cmp.Or(c.Security.Singletons, def)}
}
