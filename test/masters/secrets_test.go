package masters

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

// holdsKey is a pattern that finds files with keys by their content.
const holdsKey = "PRIVATE KEY-----|HACTL GOSSIP KEY-----|client-key-data: .|secret: "

// keysOf reads the table of docs/security.md: for each unit, the files with keys that it sees, as
// paths below /etc/kubernetes. Both tests compare the units with it.
func keysOf(t *testing.T) map[string][]string {
	t.Helper()
	text := must.Get(os.ReadFile("../../docs/security.md"))(t)
	_, table, _ := strings.Cut(string(text), "| unit | keys that it sees |")
	table, _, _ = strings.Cut(table, "\n\n")
	code := regexp.MustCompile("`([^`]+)`")
	keys := map[string][]string{}
	for row := range strings.Lines(table) {
		cells := strings.Split(row, "|")
		if len(cells) < 4 || !strings.Contains(cells[1], "`") {
			continue
		}
		unit := strings.ReplaceAll(code.FindStringSubmatch(cells[1])[1], "…", "own")
		keys[unit] = []string{}
		for _, name := range code.FindAllStringSubmatch(cells[2], -1) {
			keys[unit] = append(keys[unit], name[1])
		}
	}
	if len(keys) != 7 {
		t.Fatalf("the table has %d units: %v", len(keys), keys)
	}
	return keys
}

// wrongView reports the keys that a unit sees but should not, and those that it should see but does
// not.
func wrongView(unit string, all, want []string, sees func(name string) bool) []string {
	var wrong []string
	for _, name := range all {
		if is, should := sees(name), slices.Contains(want, name) || unit == master.Agent; is != should {
			wrong = append(wrong, fmt.Sprintf("%s sees %s: %v, want %v", unit, name, is, should))
		}
	}
	for _, name := range want {
		if !slices.Contains(all, name) {
			wrong = append(wrong, name+" is not there")
		}
	}
	return wrong
}

// Which unit sees which key, for every unit and every file with a key on a master.
func TestSecretsAreHidden(t *testing.T) {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	c.Security.Singletons = config.Strict
	c.Singletons = append(c.Singletons, config.Singleton{Name: "own", TTL: c.Singletons[0].TTL, Command: []string{"/usr/local/bin/own"}})
	programs := master.Binaries{Hactl: "/opt/hactl/bin/hactl", Podmaster: "/opt/hactl/bin/podmaster"}
	all := keyFiles(t, c, programs)
	files := must.Get(converge.RenderUnits(c, "m1", layout.Layout{}, programs, systemd.Options{Version: 252}))(t)
	keys := keysOf(t)
	for _, f := range files {
		unit, service := strings.CutSuffix(f.Name, ".service")
		if !service {
			continue
		}
		want, known := keys[unit]
		if !known {
			t.Errorf("docs/security.md does not say what %s sees", unit)
		}
		hidden := hiddenBy(string(f.Text))
		if wrong := wrongView(unit, all, want, visible(hidden)); len(wrong) > 0 {
			t.Errorf("%s", strings.Join(wrong, "\n"))
		}
		// Every hidden path is necessary, unless there is no key in it: without it the unit would
		// see more.
		for i, path := range hidden {
			without := slices.Delete(slices.Clone(hidden), i, i+1)
			if strings.HasPrefix(path, "/etc/kubernetes/") && len(wrongView(unit, all, want, visible(without))) == 0 {
				t.Errorf("%s: nobody notices that %s is hidden", unit, path)
			}
		}
	}
}

// Only the user's programs in a legacy cluster get the certificate that can write add-ons, and only its singletons
// reach systemd, admin.conf and the member's snapshots.
func TestWhoHasTheFullEtcdKey(t *testing.T) {
	l := layout.Layout{}
	for _, c := range []struct {
		setting string
		hook    []string
		want    []string
	}{
		{config.Strict, []string{"/bin/hook"}, nil},
		{config.Legacy, nil, []string{"podmaster@own"}},
		{config.Legacy, []string{"/bin/hook"}, []string{"hactl-vip", "podmaster@own"}},
	} {
		var has []string
		for unit, text := range leaseUnits(t, c.setting, c.hook) {
			hidden := hiddenBy(text)
			if visible(hidden)("pki/etcd/healthcheck-client.key") {
				has = append(has, unit)
			}
			passed := strings.Contains(text, "StandardInput=file:"+l.PKI()+"/hactl/podmaster.pem\n") && strings.Contains(text, etcdlock.KeyOnStdin)
			if visible(hidden)("pki/hactl/podmaster.pem") || passed == slices.Contains(c.want, unit) {
				t.Errorf("%s: the children of %s see the key for leases, or it does not get the one that it needs:\n%s", c.setting, unit, text)
			}
			trusted := unit == "podmaster@own" && c.setting == config.Legacy
			for _, path := range append(systemd.Powers(), filepath.Dir(etcddata.OwnSocket(l.State())), l.Kubeconfig("admin")) {
				if slices.Contains(hidden, path) == trusted {
					t.Errorf("%s: %s sees %s: %v", c.setting, unit, path, !trusted)
				}
			}
		}
		if slices.Sort(has); !slices.Equal(has, c.want) {
			t.Errorf("%s, hook %q: %q have it, want %q", c.setting, c.hook, has, c.want)
		}
	}
}

// leaseUnits returns the files of the units that hold leases, among them hactl-vip and a user's singleton.
func leaseUnits(t *testing.T, setting string, hook []string) map[string]string {
	t.Helper()
	c := config.Default()
	c.Name, c.Masters, c.Security.Singletons = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}, setting
	c.FrontDoor.VIP, c.FrontDoor.VIPHooks.Take = "10.0.0.10", hook
	c.Singletons = append(c.Singletons, config.Singleton{Name: "own", TTL: c.Singletons[0].TTL, Command: []string{"/usr/local/bin/own"}})
	files := must.Get(converge.RenderUnits(c, "m1", layout.Layout{}, master.Binaries{Hactl: "/bin/hactl", Podmaster: "/bin/podmaster"}, systemd.Options{}))(t)
	all := map[string]string{}
	for _, f := range files {
		if unit := strings.TrimSuffix(f.Name, ".service"); unit == master.VIP || strings.HasPrefix(unit, master.Podmaster) {
			all[unit] = string(f.Text)
		}
	}
	if len(all) != 4 {
		t.Fatalf("%d units", len(all))
	}
	return all
}

// A member sees each key that its own configuration names. It needs one of them to answer its
// clients through another member while it is defragmented.
func TestMemberSeesItsKeys(t *testing.T) {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	l := layout.Layout{}
	member := must.Get(etcdconf.FromConfig(c, l, "m1"))(t)
	sees := keysOf(t)[master.Etcd]
	for _, files := range []etcdconf.TLSFiles{member.ServerTLS, member.PeerTLS, member.ClientTLS} {
		name := must.Get(filepath.Rel(l.Kubernetes(), files.Key))(t)
		if !slices.Contains(sees, name) {
			t.Errorf("a member uses %s, and its unit hides it", name)
		}
	}
}

// keyFiles creates all files of a master and lists those with keys.
func keyFiles(t *testing.T, c *config.Cluster, p master.Binaries) []string {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	must.Get(master.EnsureSecrets(l, c))(t)
	h := must.Get(master.New(c, "m1", l, p))(t)
	must.Do(t, h.WriteFiles())
	var names []string
	err := filepath.WalkDir(l.Kubernetes(), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if regexp.MustCompile(holdsKey).Match(text) {
			names = append(names, strings.TrimPrefix(path, l.Kubernetes()+"/"))
		}
		return err
	})
	if err != nil || len(names) < 15 {
		t.Fatalf("%v: only %v", err, names)
	}
	return names
}

// hiddenBy returns the paths that a unit file hides.
func hiddenBy(unit string) []string {
	var paths []string
	for line := range strings.Lines(unit) {
		if value, ok := strings.CutPrefix(line, "InaccessiblePaths="); ok {
			for p := range strings.FieldsSeq(value) {
				paths = append(paths, strings.TrimPrefix(p, "-"))
			}
		}
	}
	return paths
}

func visible(hidden []string) func(name string) bool {
	return func(name string) bool {
		path := "/etc/kubernetes/" + name
		return !slices.ContainsFunc(hidden, func(h string) bool { return path == h || strings.HasPrefix(path, h+"/") })
	}
}
