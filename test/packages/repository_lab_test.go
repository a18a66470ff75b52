//go:build lab

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	repositoryURL = "http://127.0.0.1:8080"
	installScript = "curl -fsS " + repositoryURL + "/install.sh"
)

// signedRepository builds the package hactl, and returns repositories that are signed with a new key.
func signedRepository(t *testing.T) string {
	t.Helper()
	root, out := clone(t), t.TempDir()
	output(t, root, nil, "deploy/vagrant/lxc/packages", "apt-utils", "createrepo-c", "gpg", "gpg-agent", "rpm", "shellcheck")
	home := t.TempDir()
	must.Do(t, os.Chmod(home, 0o700))
	t.Cleanup(func() { _ = exec.Command("gpgconf", "--homedir", home, "--kill", "gpg-agent").Run() })
	env := []string{"GNUPGHOME=" + home}
	output(t, root, env, "gpg", "--batch", "--passphrase", "", "--quick-generate-key", "test@example.com", "rsa3072", "sign", "never")
	output(t, filepath.Join(root, "deploy", "packages"), env, "go", "run", ".", "-out", out, "-formats", "deb,rpm", "-arch", runtime.GOARCH,
		"-only", "hactl", "-key", "test@example.com", "-url", repositoryURL)
	output(t, out, nil, "shellcheck", "repository/install.sh")
	return filepath.Join(out, "repository")
}

// A host installs hactl by install.sh from its own web server, first with apt and then with Debian's
// dnf. Both refuse what was changed after it was signed.
func TestRepositories(t *testing.T) {
	s := up(t, hosts.Config{
		Hosts: 1, Packages: []string{"apt", "curl", "dnf", "gpg", "python3", "rpm"},
		Binds: []hosts.Bind{{Source: signedRepository(t), Target: "/srv/signed"}},
	})
	must.Do(t, s.Sealed())
	s.must("m1", "rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*prox*; cp -r /srv/signed /srv/www && "+
		"systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv/www 8080")
	testwait.For(t, "the web server", patience, func() error {
		_, err := s.sh("m1", installScript)
		return err
	})

	const overwrite = "printf 'not signed' | dd conv=notrunc bs=1 seek=100000 of="
	t.Run("Apt", s.in(func(s site) {
		const remove = "apt-get purge --yes hactl"
		s.refusesChanged(remove, []changedRepository{
			{"sed -i 's/^Label: hactl/Label: other/' deb/dists/stable/InRelease", "not signed with the key", `s/deb \[signed-by/deb [trusted=yes signed-by/; s/Error-Mode=any/Error-Mode=persistent/`},
			{"sed -i 's/^Section: admin/Section: games/' deb/dists/stable/main/*/Packages", "Hash Sum mismatch", ""},
			{overwrite + "$(echo deb/pool/*.deb)", "Hash Sum mismatch", ""},
		})
		s.installsTwice("dpkg --verify hactl | grep -v /usr/share/; true") // the hosts keep no manual pages
		s.must("m1", remove)
	}))
	t.Run("Dnf", s.in(func(s site) {
		s.must("m1", "mv /usr/bin/apt-get /usr/bin/apt-get.hidden")
		s.refusesChanged("rpm --erase hactl", []changedRepository{
			{"echo >> rpm/repodata/repomd.xml", "not signed with the key", "/^repo_gpgcheck/d"},
			{overwrite + "$(echo rpm/*.rpm)", "checksum", ""},
		})
		s.installsTwice("rpm --verify hactl | grep -v /usr/share/; true")
		if said := s.must("m1", "rpm --checksig /srv/signed/rpm/*.rpm"); !strings.HasSuffix(said, "digests signatures OK") {
			s.t.Errorf("rpm says: %s", said)
		}
	}))
}

// changedRepository is a command that changes the server's files, what the refusal must say, and a sed
// script for a mutant of install.sh that accepts the change, if there is one.
type changedRepository struct{ command, refusal, mutant string }

// serveChanged serves the signed files after a change, to package managers that remember none.
func (s site) serveChanged(command string) {
	s.t.Helper()
	s.must("m1", "rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/cache/dnf/* /etc/apt/sources.list.d/hactl.list /etc/yum.repos.d/hactl.repo && "+
		"cp -r /srv/signed/. /srv/www && cd /srv/www && "+command)
}

func (s site) refusesChanged(remove string, changes []changedRepository) {
	s.t.Helper()
	for _, c := range changes {
		s.serveChanged(c.command)
		if said, err := s.sh("m1", installScript+" | sh"); err == nil || !strings.Contains(said, c.refusal) {
			s.t.Fatalf("after %s: want a refusal with %q, got %v\n%s", c.command, c.refusal, err, said)
		}
		s.must("m1", "test ! -e /usr/libexec/hactl/hactl")
		if c.mutant != "" {
			s.must("m1", installScript+" | sed '"+c.mutant+"' | sh && hactl version && "+remove)
		}
	}
}

// installsTwice runs the script twice. verify prints the files that differ from the package.
func (s site) installsTwice(verify string) {
	s.t.Helper()
	s.serveChanged("true")
	for range 2 {
		s.must("m1", installScript+" | sh -s -- hactl && hactl version")
	}
	if got := s.must("m1", verify); got != "" {
		s.t.Errorf("other files than the package's: %s", got)
	}
}
