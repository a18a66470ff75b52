package kubeconfig

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/remotetest"
)

func write(t *testing.T, o Options, wantChanged bool) *api.Config {
	t.Helper()
	if changed, err := Write(o); err != nil || changed != wantChanged {
		t.Fatalf("changed %v, %v; want changed %v", changed, err, wantChanged)
	}
	f := must.Get(clientcmd.LoadFromFile(o.Path))(t)
	if err := clientcmd.Validate(*f); err != nil || must.Get(os.Stat(o.Path))(t).Mode() != 0o600 {
		t.Fatalf("%v, mode %v", err, must.Get(os.Stat(o.Path))(t).Mode())
	}
	return f
}

func TestTheServer(t *testing.T) {
	k := newKeys(t)
	endpoint := must.Get(net.Listen("tcp", "127.203.39.9:0"))(t)
	defer endpoint.Close()
	open := endpoint.Addr().(*net.TCPAddr).Port
	remotetest.FakeSSH(t)
	for name, c := range map[string]struct {
		change         func(*config.Cluster)
		server, viaSSH string
	}{
		"no endpoint":            {func(*config.Cluster) {}, "https://127.0.0.1:2", ""},
		"one master":             {func(c *config.Cluster) { c.Masters = c.Masters[:1] }, "https://127.203.39.1:6443", ""},
		"one behind a jump host": {func(c *config.Cluster) { c.Masters, c.SSH.Jump = c.Masters[:1], "gate" }, "https://127.0.0.1:2", ""},
		"an endpoint":            {func(c *config.Cluster) { c.FrontDoor.Host = "k8s.test" }, "https://k8s.test:6443", ""},
		"both": {
			func(c *config.Cluster) { c.FrontDoor.Host, c.FrontDoor.Port, c.SSH.Jump = "127.203.39.9", open, "gate" },
			"https://127.203.39.9:", "https://127.0.0.1:2",
		},
		"an endpoint out of reach": {
			func(c *config.Cluster) { c.FrontDoor.Host, c.SSH.Jump = "127.203.39.10", "gate" }, "https://127.0.0.1:2", "https://127.0.0.1:2",
		},
	} {
		o := k.options(t)
		c.change(o.Cluster)
		f := write(t, o, true)
		if got := f.Clusters[f.CurrentContext].Server; !strings.HasPrefix(got, c.server) ||
			!strings.HasPrefix(entry(f.Clusters, "prod-via-ssh").Server, c.viaSSH) {
			t.Errorf("%s: %s, %+v", name, got, f.Clusters["prod-via-ssh"])
		}
		if printed := must.Get(Render(o))(t); bytes.Contains(printed, []byte(Command)) || bytes.Contains(printed, []byte("gate")) {
			t.Errorf("%s: a printed file needs this machine", name)
		}
	}
}

func TestAJumpHostInTheUsersSSHConfigurationIsEnough(t *testing.T) {
	remotetest.FakeSSH(t)
	t.Setenv("REMOTE_JUMP", "gate")
	o := newKeys(t).options(t)
	o.Cluster.Masters = o.Cluster.Masters[:1]
	f := write(t, o, true)
	_, s, err := load(o.Path)
	if err != nil || !slices.Equal(s.Masters[0].SSH, []string{"--", "127.203.39.1"}) || f.Contexts[f.CurrentContext].AuthInfo != s.pluginUser() {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestItIsWrittenOnlyIfNeeded(t *testing.T) {
	k := newKeys(t)
	o := k.options(t)
	f := write(t, o, true)
	o.Admin = k.admin() // from another master
	write(t, o, false)
	os.Chmod(o.Path, 0o644)
	write(t, o, true)

	// What the user has set stays, and a master that has gone goes.
	f.Contexts["prod"].Namespace, f.Clusters["other"] = "shop", &api.Cluster{Server: "https://other.test"}
	must.Do(t, clientcmd.WriteToFile(*f, o.Path))
	write(t, o, false)
	o.Cluster.Masters[2].Name = "m4"
	g := write(t, o, true)
	if g.Contexts["prod"].Namespace != "shop" || g.Clusters["other"] == nil || g.Contexts["prod-m3"] != nil || g.Contexts["prod-m4"] == nil ||
		g.Clusters["prod"].Server != f.Clusters["prod"].Server {
		t.Errorf("contexts %v, clusters %v", g.Contexts, g.Clusters)
	}
	o.Admin, o.Renew = k.admin(), true
	write(t, o, true)
}

func TestACertificateIsReplacedNearItsEnd(t *testing.T) {
	k := newKeys(t)
	issue := func(name string, days time.Duration) pki.Kubeconfig {
		p := must.Get(k.IssuePerson(pki.Person{Name: name, TTL: days * 24 * time.Hour}))(t)
		return pki.Kubeconfig{Cert: p.Cert, Key: p.Key}
	}
	got := []bool{
		lasts(issue("a", 90), issue("a", 365), time.Now()), lasts(issue("a", 30), issue("a", 20), time.Now()),
		lasts(issue("a", 30), issue("a", 365), time.Now()), lasts(issue("a", 90), issue("b", 365), time.Now()),
	}
	if !slices.Equal(got, []bool{true, true, false, false}) {
		t.Error(got)
	}
}

func TestNoKeyIsLost(t *testing.T) {
	k := newKeys(t)
	o := k.options(t)
	write(t, o, true)
	own := must.Get(os.ReadFile(o.Path))(t)
	for name, text := range map[string][]byte{
		"a master's": k.admin(), "no kubeconfig": []byte("SECRET: [\n"), "another cluster's": bytes.ReplaceAll(own, []byte("prod"), []byte("test")),
	} {
		must.Do(t, os.WriteFile(o.Path, text, 0o600))
		_, err := Write(o)
		if exitcode.Of(err) != exitcode.Refused || Check(o.Path, "prod") == nil || strings.Contains(err.Error(), "SECRET") ||
			!bytes.Equal(must.Get(os.ReadFile(o.Path))(t), text) {
			t.Errorf("%s: %v", name, err)
		}
	}
	must.Do(t, os.WriteFile(o.Path, own, 0o600))
	o.Admin = []byte("Welcome!")
	if _, err := Write(o); err == nil || !bytes.Equal(must.Get(os.ReadFile(o.Path))(t), own) {
		t.Errorf("from a master that prints nonsense: %v", err)
	}

	// A new cluster with the same name, written through a link.
	target := o.Path
	o.Admin, o.Path = newKeys(t).admin(), filepath.Join(t.TempDir(), "link")
	must.Do(t, os.Symlink(target, o.Path))
	write(t, o, true)
	copies := must.Get(filepath.Glob(target + "?*"))(t)
	if len(copies) != 1 || !bytes.Equal(must.Get(os.ReadFile(copies[0]))(t), own) || must.Get(os.Readlink(o.Path))(t) != target {
		t.Errorf("copies: %v", copies)
	}
}
