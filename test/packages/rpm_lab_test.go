//go:build lab

package packages

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// One command takes all masters to the .rpm that one of them has, and their package managers know
// it. The hosts are Debian with rpm, which knows nothing else there.
func TestUpgradeByRPM(t *testing.T) {
	kube, _, err := programs.Find(t.Context(), programs.Kube)
	must.Do(t, err)
	rpms := func(root string) string {
		dir := t.TempDir()
		output(t, filepath.Join(root, "deploy", "packages"), nil, "go", "run", ".", "-out", dir, "-formats", "rpm", "-arch", runtime.GOARCH, "-only", "hactl")
		return dir
	}
	s := up(t, hosts.Config{
		Hosts: 3, Packages: []string{"rpm"},
		Binds: []hosts.Bind{{Source: rpms(clone(t)), Target: "/srv/now"}, {Source: rpms(nextRelease(t)), Target: "/srv/next"}, {Source: kube, Target: "/srv/kube"}},
	})
	s.everywhere("rpm --install /srv/now/hactl*.rpm && mkdir -p /opt/hactl/kube && ln -s /srv/kube/* /opt/hactl/kube")
	token := s.must("m1", "hactl token create")
	s.bootstrap(token)

	s.must("m2", "rpm --upgrade /srv/next/hactl*.rpm")
	want := s.must("m2", "rpm --query hactl")
	s.must("m2", "hactl upgrade apply --hactl --package /srv/next/hactl*.rpm --canary 1s --ignore Backup")
	for _, h := range s.Hosts() {
		if got := s.must(h.Name(), "rpm --query hactl"); got != want {
			t.Errorf("rpm of %s knows %s, want %s", h.Name(), got, want)
		}
		if got := s.must(h.Name(), "hactl version"); !strings.HasPrefix(got, "hactl v99.0.0 ") {
			t.Errorf("the version of %s is %s", h.Name(), got)
		}
		if got, err := s.sh(h.Name(), "rpm --verify hactl"); err != nil {
			t.Errorf("%s has other files than its package: %s", h.Name(), got)
		}
	}
	s.healthy("m1")
}
