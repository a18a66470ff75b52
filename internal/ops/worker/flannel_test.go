package worker

import (
	"net/netip"
	"testing"
)

func TestFlannelIsStale(t *testing.T) {
	own := []ownAddress{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}, {Prefix: netip.MustParsePrefix("fd00::1/64")}}
	for _, c := range []struct {
		notes map[string]string
		stale bool
	}{
		{nil, false},
		{map[string]string{"public-ip": "10.0.0.1", "public-ipv6": "fd00::1"}, false},
		{map[string]string{"public-ip": "10.0.0.2"}, true},
		{map[string]string{"public-ip": "10.0.0.1", "public-ipv6": "fd00::2"}, true},
		{map[string]string{"public-ip": "192.0.2.1", "public-ip-overwrite": "192.0.2.1"}, false},
	} {
		var n node
		n.Annotations = map[string]string{}
		for name, value := range c.notes {
			n.Annotations["flannel.alpha.coreos.com/"+name] = value
		}
		if got := n.flannelIsStale(own); got != c.stale {
			t.Errorf("%v: %v", c.notes, got)
		}
	}
}
