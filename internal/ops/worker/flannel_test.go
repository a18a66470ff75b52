package worker

import "testing"

func TestFlannelIsStale(t *testing.T) {
	var n node
	if n.flannelIsStale("10.0.0.1") {
		t.Error("before flannel has started")
	}
	n.Metadata.Annotations = map[string]string{"flannel.alpha.coreos.com/public-ip": "10.0.0.1", "flannel.alpha.coreos.com/public-ipv6": "fd00::1"}
	for addresses, want := range map[string]bool{"": false, "10.0.0.1": false, "10.0.0.1,fd00::2": false, "fd00::1": false, "10.0.0.2": true, "fd00::2,10.0.0.1": true} {
		if got := n.flannelIsStale(addresses); got != want {
			t.Errorf("%q: %v", addresses, got)
		}
	}
}
