//go:build lab && matrix

package kubeadm

import "testing"

// TestReleases adopts the complete cluster of each release of kubeadm.
func TestReleases(t *testing.T) {
	for _, release := range Releases() {
		t.Run(release.Name, func(t *testing.T) {
			s := begin(t, Options{Release: release, Complete: true}, []string{"m1", "m2", "m3"})
			s.tell(t, []part{
				{"plan", func(t *testing.T) { s.startVisitor(t); s.watchLocalhost(t); s.plan(t) }},
				{"obstacles", s.obstacles},
				{"apply", func(t *testing.T) { s.adopt(t, "apply", "install", "etcd"); s.adopted(t) }},
				{"undo", func(t *testing.T) { s.adopt(t, "undo", "etcd"); s.returned(t) }},
				{"apply again", func(t *testing.T) { s.adopt(t, "apply"); s.adopted(t) }},
				{"commit", func(t *testing.T) { s.adopt(t, "commit"); s.isCommitted(t); s.localhostStayed(t) }},
				{"a power cut", s.diskReturns},
			})
		})
	}
}
