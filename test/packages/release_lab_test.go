//go:build lab

package packages

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/kubemirror"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// startMirror serves an empty mirror of Kubernetes' releases until the test ends; nil: on the loopback address.
func startMirror(t *testing.T, l net.Listener) *kubemirror.Mirror {
	m := must.Get(kubemirror.Start(l))(t)
	t.Cleanup(func() { must.Do(t, m.Close()) })
	return m
}

// mirrorForHosts starts one that the lab's hosts reach and trust. It must outlast the step that fills it.
func (s site) mirrorForHosts() *kubemirror.Mirror {
	l := must.Get(s.Listen(s.t.Context(), "tcp", "10.245.1.1:0"))(s.t)
	m := startMirror(s.t, l)
	s.everywhere("mkdir -p /etc/ssl/certs")
	s.write(s.Hosts(), "/etc/ssl/certs/mirror.pem", m.CA, 0o644)
	return m
}

func (s site) publish(m *kubemirror.Mirror, sets ...func(string) (programs.Set, error)) (version string) {
	return must.Get(m.Add(s.t.Context(), sets...))(s.t)
}

// officialPackages makes the packages of a cluster by the README's command.
func officialPackages(t *testing.T, formats string) string {
	s, m, dist := site{t: t}, startMirror(t, nil), t.TempDir()
	s.publish(m, programs.Kube, programs.Node)
	s.ok(m.MakePackages(t.Context(), readManual(t).makePackages, dist, "-arch "+runtime.GOARCH+" -formats "+formats+" -only hactl,hactl-kube,hactl-node"))
	return dist
}

// debs keeps the packages for the process's later tests, because making them takes over a minute.
var debs = fstest.MapFS{}

// allPackages returns a directory with the test's own copy of a cluster's Debian packages.
func allPackages(t *testing.T) string {
	if len(debs) == 0 {
		made := officialPackages(t, "deb")
		for _, f := range must.Get(os.ReadDir(made))(t) {
			debs[f.Name()] = &fstest.MapFile{Data: must.Get(os.ReadFile(filepath.Join(made, f.Name())))(t)}
		}
	}
	dist := t.TempDir()
	must.Do(t, os.CopyFS(dist, debs))
	return dist
}

// TestAPatchRelease takes masters and kubelets to a version that no package has, and back.
func TestAPatchRelease(t *testing.T) {
	j, s := setOut(t)
	m := s.mirrorForHosts()
	_, old, err := programs.Find(t.Context(), programs.Kube)
	s.ok(err)
	patched := s.publish(m, programs.NextPatch(programs.Kube))
	flags := "--canary 1s --kube-release-url " + m.URL + " "
	runs := func(dir string) string {
		return "readlink /proc/$(systemctl show -p MainPID --value kubelet)/exe | grep -x " + dir + "/kubelet"
	}
	const undrained = "! " + kubectl + "get nodes | grep SchedulingDisabled"
	s.walk([]step{
		{"images", func(s site) { s.serve(append(clusterImages(s, old), clusterImages(s, patched)...)...) }},
		{"a desk", j.trustedDesk},
		{"a cluster", applies(s.listWorkers("w1")+"sed -i '/^  - .name: m[23]/d' cluster.yaml; echo 'kubernetes: {version: "+old+"}' >>cluster.yaml", "", "hactl backup save")},
		{"the kubelet cannot be had", func(s site) {
			s.refuses("sed -i s/"+old+"/"+patched+"/ cluster.yaml; "+applyAll+flags, "404 Not Found", "--keep-kubelets")
			s.must("m1", undrained)
			s.healthy("m1")
			s.prints("desk", atDesk(applyAll+"--keep-kubelets"), "the kubelet of m1, w1 stays older than "+patched)
		}},
		{"the kubelets follow, also a new one", func(s site) {
			s.publish(m, programs.NextPatch(programs.Node))
			applies(s.listWorkers("w1", "m2"), flags, undrained)(s)
			s.kubelets(patched, "m1", "w1", "m2")
			s.on(s.named("m1", "w1", "m2"), runs("/opt/hactl/node/"+patched))
		}},
		{"a reinstallation changes nothing", func(s site) {
			if said := s.must("w1", typed("apt install --reinstall ./hactl-node_*.deb; hactl join --worker")); !strings.Contains(said, "keeps the downloaded kubelet "+patched) {
				s.t.Error("the package does not say so")
			}
			s.must("w1", runs("/opt/hactl/node/"+patched))
		}},
		{"a worker goes", func(s site) {
			applies(s.listWorkers("w1"), "--prune --yes", "true")(s)
			s.must("m2", "test ! -e /opt/hactl/node")
		}},
		{"a rollback", func(s site) {
			applies("hactl upgrade rollback --yes --context prod; sed -i s/"+patched+"/"+old+"/ cluster.yaml", "", undrained)(s)
			s.kubelets(old, "m1", "w1")
			s.on(s.named("m1", "w1"), runs("/usr/libexec/hactl/node"))
		}},
	})
}

// rpmOfDebian tells rpm what dpkg has installed.
const rpmOfDebian = `cat >/tmp/debian.spec <<'END'
Name: debian
Version: 1
Release: 1
Summary: -
License: -
Provides: /bin/sh, containerd = 1.6, iproute, iptables, kmod, nftables
%description
%files
END
rpmbuild --quiet -bb --define '_rpmdir /tmp/rpms' /tmp/debian.spec; rpm -i /tmp/rpms/*/*.rpm
mkdir -p /etc/dnf; printf '[main]\nassumeyes=True\n' >/etc/dnf/dnf.conf`

// TestOtherWaysToInstall follows the table in docs/install.md.
func TestOtherWaysToInstall(t *testing.T) {
	s := boot(t, hosts.Config{
		Names: []string{"rpm", "tar"}, Packages: []string{"dnf", "rpm"}, Binds: []hosts.Bind{{Source: officialPackages(t, "rpm,tar.gz"), Target: "/srv/now"}},
	})
	m, manual := s.mirrorForHosts(), readManual(t)
	version := s.publish(m, programs.Kube)
	hasAll := func(s site, host string) {
		s.t.Helper()
		if !strings.Contains(s.must(host, typed(manual.kubeLs)), version) || !strings.Contains(s.must(host, "/usr/libexec/hactl/node/kubelet --version"), version) {
			s.t.Errorf("%s has no %s", host, version)
		}
	}
	here := strings.NewReplacer("amd64", runtime.GOARCH)
	s.try([]step{
		{"dnf", func(s site) {
			s.must("rpm", typed(rpmOfDebian+"\n"+manual.dnf))
			hasAll(s, "rpm")
		}},
		{"tar", func(s site) {
			for _, name := range []string{"hactl_", "hactl-kube_", "hactl-node_"} {
				s.must("tar", typed(strings.Replace(here.Replace(manual.tar), "hactl_", name, 1)))
			}
			hasAll(s, "tar")
		}},
		{"a download", func(s site) {
			s.must("tar", typed("rm -r /opt/hactl/kube; export HACTL_FROM="+m.URL+"\n"+manual.kubeGet))
			hasAll(s, "tar")
		}},
		{"an archive", func(s site) {
			s.must("tar", typed(here.Replace("cd /root; mkdir -p kubernetes/server; mv /opt/hactl/kube kubernetes/server/bin\n"+
				"tar -c kubernetes | gzip -1 >kubernetes-server-linux-amd64.tar.gz\n"+manual.kubeGetArchive)))
			hasAll(s, "tar")
		}},
	})
}
