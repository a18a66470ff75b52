package kube

import (
	"flag"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

var update = flag.Bool("update", false, "write the golden files anew")

// The complete command lines, as ps shows them. After an intended change, run go test
// ./internal/kube -update, and check the difference.
func TestCommandLines(t *testing.T) {
	dev := layout.Layout{Root: "/srv/dev/m2"}
	oidc := three()
	oidc.APIServer.OIDC = &config.OIDC{IssuerURL: "https://login.example.com", ClientID: "kubernetes"}
	oidc.APIServer.TokenAuthFile = "/etc/hactl/tokens.csv"
	abac := three()
	abac.APIServer.AuthorizationModes = []string{"Node", "ABAC"}
	abac.APIServer.ABACPolicyFile = "/etc/hactl/abac.jsonl"
	extra := three()
	extra.APIServer.ExtraArgs = map[string]string{"zz-new": "1", "event-ttl": "2h", "goaway-chance": "0", "etcd-servers": "https://etcd.example.com:2379"}
	extra.Singletons[0].ExtraArgs = map[string]string{"kube-api-qps": "100"}
	extra.Singletons[1].ExtraArgs = map[string]string{"node-monitor-grace-period": "20s", "controllers": "*,-ttl"}
	six := three()
	for i, a := range []string{"fd00::11", "fd00::12", "fd00::13"} {
		six.Masters[i].Address = a
	}

	for _, c := range []struct {
		name    string
		make    component
		layout  layout.Layout
		cluster *config.Cluster
		master  string
	}{
		{"apiserver", APIServer, layout.Layout{}, three(), "m2"},
		{"apiserver-dev", APIServer, dev, loopback(3), "m2"},
		{"apiserver-single", APIServer, layout.Layout{}, loopback(1), "m1"},
		{"apiserver-oidc-tokens", APIServer, layout.Layout{}, oidc, "m1"},
		{"apiserver-abac", APIServer, layout.Layout{}, abac, "m1"},
		{"apiserver-extra", APIServer, layout.Layout{}, extra, "m1"},
		{"apiserver-ipv6", APIServer, layout.Layout{}, six, "m3"},
		{"scheduler", Scheduler, layout.Layout{}, three(), "m2"},
		{"scheduler-dev", Scheduler, dev, loopback(3), "m2"},
		{"scheduler-extra", Scheduler, layout.Layout{}, extra, "m1"},
		{"controller-manager", ControllerManager, layout.Layout{}, three(), "m2"},
		{"controller-manager-dev", ControllerManager, dev, loopback(3), "m2"},
		{"controller-manager-extra", ControllerManager, layout.Layout{}, extra, "m1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			argv := must.Get(c.make(c.layout, c.cluster, c.master))(t)
			again, err := c.make(c.layout, c.cluster, c.master)
			if err != nil || !slices.Equal(argv, again) {
				t.Errorf("a second call differs: %v, %v", again, err)
			}
			must.Golden(t, c.name+".golden", strings.Join(argv, "\n")+"\n", *update)
		})
	}
}

// testdata/flags has the flags of the pinned release, one a line:
//
//	kube-apiserver -h | grep -oE '^ +(-., )?--[a-z0-9-]+' | grep -oE '[a-z0-9][a-z0-9-]+$' | sort -u
func TestEveryFlagExists(t *testing.T) {
	abac := loopback(3)
	abac.APIServer.AuthorizationModes = []string{"Node", "RBAC", "ABAC"}
	abac.APIServer.ABACPolicyFile = "/x"
	abac.APIServer.TokenAuthFile = "/y"
	for program, of := range map[string]component{"kube-apiserver": APIServer, "kube-scheduler": Scheduler, "kube-controller-manager": ControllerManager} {
		known := strings.Fields(must.ReadFile(t, filepath.Join("testdata", "flags", program)))
		if len(known) < 50 {
			t.Fatalf("%s: only %d flags known", program, len(known))
		}
		for _, c := range []*config.Cluster{three(), abac} {
			for _, name := range slices.Sorted(maps.Keys(args(t, of, layout.Layout{}, c))) {
				if !slices.Contains(known, name) {
					t.Errorf("%s has no flag --%s", program, name)
				}
			}
		}
	}
}

// All files of a dev master are in its directory, except the binaries.
func TestEveryPathIsUnderRoot(t *testing.T) {
	const root = "/srv/dev/m2"
	l := layout.Layout{Root: root}
	c := loopback(3)
	for _, make := range components {
		argv := must.Get(make(l, c, "m2"))(t)
		for _, a := range argv[1:] {
			_, value, _ := strings.Cut(a, "=")
			if strings.HasPrefix(value, "/") && !strings.HasPrefix(value, root+"/") {
				t.Errorf("%s lies outside %s", a, root)
			}
		}
	}
}

func TestEmulation(t *testing.T) {
	c := three()
	c.Kubernetes.Version, c.Kubernetes.Emulation = "v1.36.3", config.Emulating("v1.35.4")
	for _, of := range components {
		if flags := args(t, of, layout.Layout{}, c); flags[EmulateFlag] != "1.35" || flags["peer-ca-file"] != "" { // whose feature is off in 1.35
			t.Errorf("%v", flags)
		}
	}
	c.Kubernetes.Emulation.APIServer = ""
	if api := args(t, APIServer, layout.Layout{}, c); api[EmulateFlag] != "" || api["peer-ca-file"] == "" || args(t, Scheduler, layout.Layout{}, c)[EmulateFlag] != "1.35" {
		t.Errorf("in the middle of a finalization: %v", api)
	}
}
