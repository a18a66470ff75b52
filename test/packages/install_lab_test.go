//go:build lab

package packages

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// patience is the time limit for each wait, on a busy machine.
const patience = 5 * time.Minute

// site is a lab whose hosts have nothing of hactl except the packages, in /srv.
type site struct {
	*hosts.Lab
	t *testing.T
}

// up boots a lab that ends with the test.
func up(t *testing.T, cfg hosts.Config) site {
	t.Helper()
	lab := must.Get(hosts.Up(t.Context(), cfg))(t)
	t.Cleanup(func() {
		if err := lab.Down(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	return site{lab, t}
}

// sh runs a script on a host as root, and returns its output, including stderr.
func (s site) sh(host, script string) (string, error) {
	h, err := s.Named(host)
	if err != nil {
		return "", err
	}
	out, err := h.Exec(s.t.Context(), "bash", "-c", "exec 2>&1\n"+script)
	if err != nil {
		return out, fmt.Errorf("%w\n%s", err, out)
	}
	return out, nil
}

func (s site) must(host, script string) string {
	s.t.Helper()
	out, err := s.sh(host, script)
	if err != nil {
		s.t.Fatalf("%s: %s: %v", host, script, err)
	}
	s.t.Logf("%s: %s\n%s", host, script, out)
	return strings.TrimSpace(out)
}

// everywhere runs a script on all hosts at the same time.
func (s site) everywhere(script string) {
	s.t.Helper()
	s.on(s.Hosts(), script)
}

// on runs a script on some hosts at the same time.
func (s site) on(some []*hosts.Host, script string) {
	s.t.Helper()
	var wg sync.WaitGroup
	errs := make([]error, len(some))
	for i, h := range some {
		wg.Go(func() {
			out, err := s.sh(h.Name(), script)
			if err != nil {
				errs[i] = fmt.Errorf("%s: %w", h.Name(), err)
			} else if i == 0 {
				s.t.Logf("%s and others: %s\n%s", h.Name(), script, out)
			}
		})
	}
	wg.Wait()
	must.Do(s.t, errors.Join(errs...))
}

func (s site) healthy(host string) {
	s.t.Helper()
	testwait.For(s.t, "a healthy cluster, as seen from "+host, patience, func() error {
		_, err := s.sh(host, "hactl status")
		return err
	})
}

// units returns the main processes of a master's units.
func (s site) units(host string) string {
	s.t.Helper()
	return s.must(host, "systemctl show -p Id,MainPID hactl-etcd kube-apiserver hactl-lb hactl-agent podmaster@kube-scheduler podmaster@kube-controller-manager")
}

// packages builds the .deb files from the tree at root.
func packages(t *testing.T, root, only string) string {
	t.Helper()
	dir := t.TempDir()
	output(t, filepath.Join(root, "deploy", "packages"), []string{"KUBE=source"}, "go", "run", ".", "-out", dir, "-formats", "deb", "-arch", runtime.GOARCH, "-only", only)
	return dir
}

// nextRelease returns a clone of this repository with a higher version, committed and tagged.
func nextRelease(t *testing.T) string {
	t.Helper()
	here := clone(t)
	dir := filepath.Join(t.TempDir(), "hactl")
	output(t, here, nil, "git", "clone", "--quiet", here, dir)
	output(t, dir, nil, "sed", "-i", `s/^const Release = .*/const Release = "99.0.0"/`, "internal/base/version/version.go")
	output(t, dir, nil, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--quiet", "-am", "99.0.0")
	output(t, dir, nil, "git", "tag", "v99.0.0")
	return dir
}

const install = "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends "

// TestInstall tries the packages on fresh hosts of each Debian release: an installation, a cluster,
// an upgrade, and all ways to remove hactl.
func TestInstall(t *testing.T) {
	now, next := packages(t, clone(t), "hactl,hactl-kube,podmaster,hactl-lb"), packages(t, nextRelease(t), "hactl")
	for _, suite := range hosts.Suites {
		t.Run(suite, func(t *testing.T) { installed(t, suite, now, next) })
	}
}

func installed(t *testing.T, suite, now, next string) {
	log := must.Get(logging.New(t.Output(), logging.Config{}))(t)
	s := up(t, hosts.Config{
		// needrestart is installed on every Ubuntu server. It restarts services that run an old
		// program.
		Hosts: 3, Suite: suite, Packages: []string{"apt", "needrestart"}, Logger: log,
		Binds: []hosts.Bind{{Source: now, Target: "/srv/now"}, {Source: next, Target: "/srv/next"}},
	})
	must.Do(t, s.Sealed())

	s.everywhere(install + "/srv/now/hactl_*.deb /srv/now/hactl-kube_*.deb")
	if got := s.must("m1", "systemctl list-units --all --no-legend 'hactl*' 'kube*' 'podmaster*'; ls -A /etc/hactl"); got != "" {
		t.Errorf("the packages alone leave: %s", got)
	}
	token := s.must("m1", "(umask 077 && hactl token create > /etc/hactl/token); cat /etc/hactl/token")
	s.bootstrap(token)

	t.Run("Upgrade", s.in(upgraded))
	t.Run("UpgradeOfTheOthers", s.in(othersUpgraded))
	t.Run("OthersBesideAMaster", s.in(others))
	t.Run("Remove", s.in(removed))
	t.Run("Purge", s.in(purged))
}

// bootstrap makes masters of all hosts, which have hactl and Kubernetes' programs.
func (s site) bootstrap(token string) {
	s.t.Helper()
	s.write(s.Hosts(), "/etc/hactl/token", []byte(token+"\n"), 0o600)
	s.write(s.Hosts(), "/etc/hactl/cluster.yaml", clusterOf(s.Hosts()), 0o644)
	s.everywhere("HACTL_IGNORE_PREFLIGHT=DiskFsync hactl bootstrap") // the hosts share one disk
	s.healthy("m1")
}

// clusterOf returns a cluster.yaml with nothing but the masters. They are not nodes, since Debian 11's containerd
// is too old for that, and the tests are about the masters' packages. TestByHand has the manual's own file.
func clusterOf(masters []*hosts.Host) []byte {
	config := []byte("apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters:\n")
	for _, h := range masters {
		config = fmt.Appendf(config, "  - {name: %s, address: %s}\n", h.Name(), h.Address())
	}
	return config
}

func (s site) write(some []*hosts.Host, name string, data []byte, perm fs.FileMode) {
	s.t.Helper()
	for _, h := range some {
		must.Do(s.t, h.WriteFile(s.t.Context(), name, data, perm))
	}
}

func (s site) in(f func(site)) func(*testing.T) {
	return func(t *testing.T) { f(site{s.Lab, t}) }
}

// An upgrade of the packages restarts nothing, not even through needrestart. bootstrap then makes
// the master use the new version.
func upgraded(s site) {
	before := s.units("m2")
	said := s.must("m2", "export NEEDRESTART_MODE=a; "+install+"/srv/next/hactl_*.deb; needrestart -r a")
	if after := s.units("m2"); after != before {
		s.t.Errorf("the upgrade restarted something:\n%s\nbefore:\n%s", after, before)
	}
	if !strings.Contains(said, "hactl: nothing was started or restarted. For this master to run this version: /usr/bin/hactl bootstrap") {
		s.t.Error("the upgrade does not say what comes next")
	}
	s.must("m2", "hactl bootstrap")
	if after := s.units("m2"); after == before {
		s.t.Error("bootstrap after the upgrade restarted nothing")
	}
	if got := s.must("m2", "hactl version"); !strings.HasPrefix(got, "hactl v99.0.0 ") {
		s.t.Errorf("the version is %s", got)
	}
	s.healthy("m2")
}

// One command upgrades the other masters to the package that m2 has, and their package managers
// know that.
func othersUpgraded(s site) {
	const is = "dpkg-query --show --showformat='${Version}' hactl"
	want := s.must("m2", is)
	s.must("m2", "hactl upgrade apply --hactl --package /srv/next/hactl_*.deb --canary 1s --ignore Backup")
	for _, m := range []string{"m1", "m3"} {
		if got := s.must(m, is); got != want {
			s.t.Errorf("dpkg of %s knows %s, want %s", m, got, want)
		}
		if got := s.must(m, "hactl version"); !strings.HasPrefix(got, "hactl v99.0.0 ") {
			s.t.Errorf("the version of %s is %s", m, got)
		}
		if got := s.must(m, "dpkg --verify hactl | grep -v /usr/share/; true"); got != "" { // the hosts keep no manual pages
			s.t.Errorf("%s has other files than its package: %s", m, got)
		}
	}
	s.healthy("m1")
}

// The packages podmaster and hactl-lb can be installed and removed on a master without any effect
// on its own units with the same names.
func others(s site) {
	before := s.units("m1")
	s.must("m1", install+"/srv/now/podmaster_*.deb /srv/now/hactl-lb_*.deb")
	for _, unit := range []string{"hactl-lb.service", "podmaster@kube-scheduler.service"} {
		s.must("m1", "grep 'Rendered by hactl' \"$(systemctl show --value -p FragmentPath "+unit+")\"")
	}
	s.must("m1", "apt-get purge --yes podmaster hactl-lb")
	if after := s.units("m1"); after != before {
		s.t.Errorf("they restarted something:\n%s\nbefore:\n%s", after, before)
	}
	s.healthy("m1")
}

// nothingRuns checks that none of hactl's processes runs on the host.
func (s site) nothingRuns(host string) {
	s.t.Helper()
	if out, err := s.sh(host, "pgrep -a '^(hactl|podmaster|kube-)'"); err == nil {
		s.t.Errorf("%s: left running:\n%s", host, out)
	}
}

const stays = "test -d /var/lib/hactl/etcd/member && test -s /etc/hactl/cluster.yaml && test -s /etc/hactl/token && test -s /etc/kubernetes/pki/ca.key"

// Removing the package stops this master but keeps all of its data. After another installation, it
// continues.
func removed(s site) {
	s.must("m3", "apt-get remove --yes hactl")
	s.nothingRuns("m3")
	s.must("m3", stays)
	s.must("m1", "/opt/hactl/kube/kubectl --kubeconfig /etc/kubernetes/admin.conf get namespaces")
	s.must("m3", install+"/srv/now/hactl_*.deb && hactl bootstrap")
	s.healthy("m3")
}

// Purging the package keeps the data of a master. After hactl reset, which deletes the data of a
// master that has left, purging leaves nothing.
func purged(s site) {
	if said := s.must("m3", "apt-get purge --yes hactl </dev/null"); !strings.Contains(said, "this machine's data, configuration and keys") {
		s.t.Error("purge does not say what stays")
	}
	s.nothingRuns("m3")
	s.must("m3", stays)
	s.must("m3", install+"/srv/now/hactl_*.deb && hactl bootstrap")
	s.healthy("m3")

	s.must("m3", "hactl leave && hactl reset --yes && apt-get purge --yes hactl hactl-kube </dev/null")
	s.nothingRuns("m3")
	if got := s.must("m3", "ls -d /etc/hactl /var/lib/hactl /opt/hactl /usr/libexec/hactl /usr/bin/hactl 2>/dev/null; ls /etc/systemd/system | grep -E 'hactl|kube|podmaster'; true"); got != "" {
		s.t.Errorf("left: %s", got)
	}
}
