package containerd

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/test/must"
)

// company returns what a node behind a proxy needs. Both of its passwords have s3cret in them.
func company() Needs {
	n := all
	n.Images = config.Images{Mirrors: map[string][]string{"docker.io": {"z.test/hub", "http://a.test:5000"}}}
	n.CAs, n.Proxy = []byte("certificates\n"), []string{"HTTPS_PROXY=http://me:s3cret@proxy:3128"}
	n.Logins = map[string]images.Login{"z.test": {Username: "me", Password: "s3cret'\"\\\n" + loginsEnd}}
	return n
}

func (m *machine) give(n Needs) (changes []string) {
	m.Helper()
	e, err := Plan(m.Layout, n, m.record)
	if err == nil {
		m.record, err = e.Record, e.Apply()
	}
	must.Do(m.T, err)
	return e.Changes
}

// holding returns the permissions and names of the files that contain a text.
func (m *machine) holding(text string) (files []string) {
	_ = filepath.Walk(m.Root, func(path string, fi fs.FileInfo, _ error) error {
		if content, err := os.ReadFile(path); err == nil && strings.Contains(string(content), text) {
			files = append(files, fi.Mode().String()+" "+fi.Name())
		}
		return nil
	})
	return files
}

func TestTheFilesOfMirrors(t *testing.T) {
	const ca, pull = "ca = '" + caFile + "'\n", "capabilities = ['pull', 'resolve']\noverride_path = true\n"
	const mirrors = "\n[host]\n[host.'https://z.test/v2/hub']\n" + ca + pull + "[host.'http://a.test:5000/v2']\n" + pull
	m, n := newMachine(t), company()
	has := func(registry, want string) {
		t.Helper()
		if _, got, _ := strings.Cut(m.read(hostsPath(defaultHosts, registry)), "\n"); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", registry, got, want)
		}
	}
	m.give(n)
	has("docker.io", ca+mirrors)
	has("*", ca+"\n[host]\n")
	n.Images.NoFallback = true
	m.give(n)
	has("docker.io", "override_path = true\nserver = 'http://a.test:5000/v2'\n"+mirrors)
	m.apply("a.test")
	has("*", "override_path = true\nserver = 'https://a.test/v2'\n\n[host]\n[host.'https://a.test/v2']\n"+pull)
	if _, err := os.Stat(m.Under(defaultHosts + "/docker.io")); err == nil {
		t.Error("the directory of docker.io stays, and hides _default")
	}
}

func TestAListOfDirectoriesBecomesItsFirst(t *testing.T) {
	m := newMachine(t)
	m.write(ConfigFile, "version = 3\nplugins.'io.containerd.cri.v1.images'.registry.config_path = '/etc/containerd/certs.d:/etc/docker/certs.d'\n")
	if m.apply(""); !strings.Contains(m.read(ConfigFile), "/etc/docker") {
		t.Error("the list has changed without a mirror")
	}
	if m.apply("a.test"); strings.Contains(m.read(ConfigFile), "/etc/docker") || m.read(hosts) == "" {
		t.Errorf("containerd 2.1 would not find the mirror:\n%s", m.read(ConfigFile))
	}
}

func TestLoginsAreWhereContainerdLooks(t *testing.T) {
	for have, plugin := range map[string]string{debian: "io.containerd.grpc.v1.cri", "version = 3": "io.containerd.cri.v1.images"} {
		m, n := newMachine(t), company()
		m.write(ConfigFile, have)
		m.give(n)
		d := &document{}
		if err := toml.Unmarshal([]byte(m.read(ConfigFile)), &d.root); err != nil || d.text("plugins", plugin, "registry", "configs", "z.test", "auth", "password") != n.Logins["z.test"].Password {
			t.Errorf("%v:\n%s", err, m.read(ConfigFile))
		}
		if changes := m.give(n); len(changes) > 0 {
			t.Errorf("again: %v", changes)
		}
		n.Logins["z.test"] = images.Login{Username: "me", Password: "other"}
		if changes := m.give(n); !slices.Equal(changes, []string{"it has logins for [z.test]"}) {
			t.Errorf("with another password: %v", changes)
		}
	}
}

func TestPasswordsAreRootsAndGoWithTheirSettings(t *testing.T) {
	for name, end := range map[string]func(*machine){
		"the settings go": func(m *machine) { m.give(all) },
		"Undo":            func(m *machine) { Undo(m.Layout, m.record) },
	} {
		for _, edit := range []string{"", "[debug]\nlevel = 'info'\n"} {
			m, n := newMachine(t), company()
			if _, err := Plan(m.Layout, n, m.record); err != nil || m.holding("s3cret") != nil {
				t.Fatalf("a plan has written something, or %v", err)
			}
			m.give(n)
			m.write(ConfigFile, m.read(ConfigFile)+edit) // which also lets the group read it
			n.Pause += "1"                               // so that an edited file is copied
			m.give(n)
			if got := m.holding("s3cret"); !slices.Equal(got, []string{"-rw------- config.toml", "-rw------- hactl-proxy.env"}) {
				t.Errorf("the passwords are in %q", got)
			}
			end(m)
			if left := append(m.holding("s3cret"), m.holding(ownMark)...); left != nil || !strings.Contains(m.read(ConfigFile), edit) {
				t.Errorf("%s: %q stay:\n%s", name, left, m.read(ConfigFile))
			}
			if name == "Undo" && edit == "" && m.read(ConfigFile) != debian {
				t.Errorf("after Undo:\n%s", m.read(ConfigFile))
			}
		}
	}
}

func TestTheAdministratorsFilesAndLoginsStay(t *testing.T) {
	for path, text := range map[string]string{
		hostsPath(defaultHosts, "docker.io"): "server = 'https://own.test'\n",
		proxyDropIn:                          "[Service]\n",
		ConfigFile:                           debian + cri + ".registry.configs.'z.test'.auth.password = 'own'\n",
	} {
		m := newMachine(t)
		m.apply("a.test")
		m.write(path, text)
		if _, err := Plan(m.Layout, company(), m.record); exitcode.Of(err) != exitcode.Refused || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", path, err)
		}
		if _, err := Undo(m.Layout, m.record); err != nil || m.read(path) != text {
			t.Errorf("%s is lost: %v", path, err)
		}
	}
	n := all
	n.Images.Mirrors = map[string][]string{"../../cron.d": nil}
	if _, err := Plan(newMachine(t).Layout, n, Record{}); err == nil {
		t.Error("a registry's name leads out of the directory")
	}
}

// A run that is killed before the restart leaves the next one a reason for it.
func TestTheProxysRemovalCallsForARestart(t *testing.T) {
	m, n, started := newMachine(t), all, time.Unix(1e9, 0)
	n.Proxy = company().Proxy
	m.give(n)
	for _, path := range m.record.ReadAtStart(m.Layout) {
		must.Do(t, os.Chtimes(path, started, started))
	}
	m.give(all)
	m.give(all)
	if !slices.ContainsFunc(m.record.ReadAtStart(m.Layout), func(path string) bool {
		fi, err := os.Stat(path)
		return err == nil && fi.ModTime().After(started)
	}) {
		t.Error("nothing shows the change")
	}
}
