package builtin

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// expectSaid compares a pattern with the findings, as "fault PATH: …" and "warning PATH: …".
func expectSaid(t *testing.T, c *config.Cluster, about any, want string) {
	t.Helper()
	faults, warnings := Check(c)
	var lines []string
	for _, f := range faults {
		lines = append(lines, "fault "+f.Error())
	}
	for _, w := range warnings {
		lines = append(lines, "warning "+w.Error())
	}
	if got := strings.Join(lines, "\n"); (got == "") != (want == "") || !regexp.MustCompile("^"+want+".*$").MatchString(got) {
		t.Errorf("%q:\ngot  %s\nwant %s", about, got, want)
	}
}

// dnsSettings has settings, and a pattern for all that is said about them.
var dnsSettings = []struct{ plugins, servers, want string }{
	{"log\nrewrite name a.example b.example # {\r\nreload", "corp.example:53, lab.example {\n  cache 30\n  forward . 10.0.0.3\n}", ""},
	{"cache 300\nerrors\nloop\nloadbalance round_robin\nhealth {\n lameduck 9s\n}", "a.example,\nb.example\n{\n errors\n}", ""},
	{"forward corp.example 10.0.0.3\nforward . tls://10.0.0.4", ".:5353 {\n log\n}", ""},
	{"hosts {\n 10.0.0.5 git.example\n fallthrough\n}", "(common) {\n log\n}\nlab {\n import common\n hosts { 10.0.0.5 a.lab }\n}", ""},
	{"template IN A example {\n answer \"{{ .Name }} 60 IN A 10.0.0.5\"\n}", "", ""},
	{"foward corp.example 10.0.0.3", "", `fault addons.dns.plugins: CoreDNS would not start: it has no plugin "foward"`},
	{"corp.example:53 {\n forward . 10.0.0.3\n}", "", "fault addons.dns.plugins: .* belongs in addons.dns.servers"},
	{"prometheus :9253", "", "fault addons.dns.plugins: .* has prometheus twice"},
	{"forward 10.0.0.3", "", "fault addons.dns.plugins: .* forward ZONE ADDRESS"},
	{"hosts {\n 10.0.0.5 git.example\n}", "", "fault addons.dns.plugins: hosts would answer for all names"},
	{"forward example 10.0.0.3\nforward Corp.Example. 10.0.0.4", "", "warning addons.dns.plugins: forward Corp.Example. has no effect"},
	{"health :9090", "", "warning addons.dns.plugins: .* liveness probe"},
	{"", "corp.example { forward . 10.0.0.3 }", "fault addons.dns.servers: .* needs a line of its own"},
	{"", ". {\n forward . 10.0.0.3\n}", "fault addons.dns.servers: .* two server blocks"},
	{"", "corp {\n log\n}\ndns://Corp.:53 {\n log\n}", "fault addons.dns.servers: .* two server blocks"},
	{"", "forward corp.example 10.0.0.3", "warning addons.dns.servers: forward is outside a server block"},
	{"", "local:53 {\n forward . 10.0.0.3\n}", "warning addons.dns.servers: .* would also get the cluster's names"},
}

func TestDNSSettingsAreChecked(t *testing.T) {
	for _, s := range dnsSettings {
		c := cluster(t, "")
		c.Addons.DNS.Plugins, c.Addons.DNS.Servers = s.plugins, s.servers
		expectSaid(t, c, s.plugins+s.servers, s.want)
	}
	for settings, want := range map[string]string{
		"addons: {logging: {enabled: true}, monitoring: {enabled: true}}":               "",
		"addons: {dns: {forward: [10.0.0.2], plugins: forward . 10.0.0.3}}":             "warning addons.dns.forward: has no effect",
		"addons: {dns: {forward: ['[fd00::1]:53']}}":                                    "warning addons.dns.forward: pods have no address",
		"addons: {dns: {forward: ['fd00::1', '10.0.0.2:54']}}":                          "",
		"mastersAsNodes: none\naddons: {logging: {enabled: true, storage: {node: m1}}}": "warning addons.logging.storage.node: master m1 is no node",
	} {
		expectSaid(t, cluster(t, settings), settings, want)
	}
}

func TestTheUsersPluginsTakeEffect(t *testing.T) {
	for plugins, want := range map[string]string{
		"":                                   "cache 30|forward . /etc/resolv.conf",
		"cache 300":                          "forward . /etc/resolv.conf|cache 300",
		"forward corp 10.0.0.3":              "cache 30|forward corp 10.0.0.3|forward . /etc/resolv.conf",
		"forward . tls://10.0.0.3":           "cache 30|forward . tls://10.0.0.3",
		"forward . 10.0.0.3 {\n except a\n}": "cache 30|forward . 10.0.0.3|forward . /etc/resolv.conf",
	} {
		var got []string
		for _, d := range parseCorefile(corefile("cluster.local", config.DNS{Plugins: plugins}))[0].block {
			if d.words[0] == "cache" || d.words[0] == "forward" {
				got = append(got, strings.Join(d.words, " "))
			}
		}
		if strings.Join(got, "|") != want {
			t.Errorf("%q: %q, want %q", plugins, got, want)
		}
	}
}

func TestPatchedObjectsAreChecked(t *testing.T) {
	const fault, warning = `fault addons.dns.patches\[0\].patch: `, `warning addons.dns.patches\[0\].patch: `
	container := func(fields string) config.Patch {
		return podPatch("Deployment/coredns", "containers: [{name: coredns, "+fields+"}]")
	}
	for p, want := range map[config.Patch]string{
		container("resources: {limits: {memory: 1Gi}}"):                     "",
		container("args: [-conf, /etc/coredns/Corefile, -quiet]"):           "",
		container("livenessProbe: {httpGet: null, tcpSocket: {port: 53}}"):  "",
		container("resources: {limits: {memory: 64Mi}}"):                    fault + ".* requests 70Mi of memory, more than its limit of 64Mi",
		container("livenessProbe: {tcpSocket: {port: 53}}"):                 fault + ".* a probe without exactly one",
		container("volumeMounts: [{name: zones, mountPath: /zones}]"):       fault + `.* mounts the volume "zones"`,
		container("env: [{name: A, value: a, valueFrom: {fieldRef: {}}}]"):  fault + ".* both value and valueFrom",
		container("args: [-quiet]"):                                         warning + "replaces all args of coredns, which loses -conf",
		patchOf("Deployment/coredns", "spec: {strategy: {type: Recreate}}"): fault + ".* rollingUpdate: null",
		patchOf("Deployment/coredns", "spec: {replicas: 5}"):                "warning addons.dns.replicas: has no effect",

		patchOf("Deployment/coredns", "[{op: remove, path: /spec/template/spec/containers/0/args}]"):                    "",
		patchOf("Deployment/coredns", "spec: {template: {metadata: {labels: {k8s-app: dns}}}}"):                         fault + ".* selector",
		patchOf("Deployment/coredns", "spec: {template: {spec: {volumes: [{name: config, emptyDir: {}}]}}}"):            fault + ".* two sources",
		patchOf("ConfigMap/coredns", "data: {corefile: x}"):                                                             warning + "adds the file corefile, which nothing names; the add-on reads Corefile",
		patchOf("ConfigMap/coredns", `data: {db.lab: x, Corefile: ". {\n kubernetes\n file /etc/coredns/db.lab a\n}"}`): "warning addons.dns.plugins: has no effect",
		patchOf("ConfigMap/coredns", `data: {Corefile: ". {\n kubernetes\n lag\n}"}`):                                   "fault addons.dns.patches: .* no plugin.*\nwarning addons.dns.plugins",
	} {
		c := cluster(t, "addons: {dns: {replicas: 3, plugins: log}}")
		c.Addons.DNS.Patches = []config.Patch{p}
		expectSaid(t, c, p.Patch, want)
	}
	c := cluster(t, "addons: {dns: {plugins: blocklist x}}")
	c.Addons.DNS.Patches = []config.Patch{container("image: own/dns:1")}
	expectSaid(t, c, "an image with more plugins", "warning addons.dns.plugins: .* only starts if your image adds it")
	c = cluster(t, "")
	c.Addons.Network.Patches = []config.Patch{patchOf("ConfigMap/flannel", "data: {net-conf.json: '{Network: x}'}")}
	expectSaid(t, c, "flannel's file", "fault .* no longer valid JSON")
}

func TestAPatchKeepsWhatTheClusterNeeds(t *testing.T) {
	const (
		vxlan = `"Backend": {"Type": "vxlan"}`
		stops = `fault .* flannel would not start: .* begin with .*"Network":"10.36.0.0/16"`
	)
	flannel := func(fields string) config.Patch {
		return patchOf("ConfigMap/flannel", "data: {net-conf.json: '{"+fields+"}'}")
	}
	for p, want := range map[config.Patch]string{
		flannel(`"Network": "10.36.0.0/16", "Backend": {"Type": "host-gw"}`): "",
		flannel(`"network": "10.0.0.0/8", ` + vxlan):                         "",
		flannel(vxlan): stops,
		flannel(`"Network": "10.244.0.0/16", ` + vxlan):                    stops,
		flannel(`"Network": "10.36.0.0", ` + vxlan):                        stops,
		flannel(`"Network": "10.36.0.0/16", "EnableIPv6": true, ` + vxlan): stops,
		patchOf("ConfigMap/flannel", "data: {net-conf.json: null}"):        stops,
		flannel(`"Network": "10.36.0.0/20", ` + vxlan):                     "warning .* not serve all",
		flannel(`"Network": "10.36.0.0/16"`):                               "warning .* no Backend",

		patchOf("DaemonSet/flannel", "[{op: add, path: /spec/template/spec/containers/0/args, value: [--iface=eth1]}]"):                  "warning .* loses --ip-masq --kube-subnet-mgr",
		patchOf("DaemonSet/kube-proxy", "[{op: add, path: /spec/template/spec/containers/0/args/-, value: --cluster-cidr=10.0.0.0/16}]"): "warning .* write --cluster-cidr=10.36.0.0/16",

		patchOf("ConfigMap/coredns", `data: {Corefile: ". {\n kubernetes cluster.local\n}"}`): "warning .* add the line kubernetes prod.test",
		patchOf("ConfigMap/local-path-config", "data: {config.json: '{}'}"):                   "warning addons.storage.path: has no effect",
	} {
		c := cluster(t, "kubernetes: {clusterCIDR: 10.36.0.0/16, clusterDomain: prod.test}\naddons: {storage: {enabled: true, path: /srv/volumes}}")
		addon := map[string]string{"flannel": "network", "kube-proxy": "kube-proxy", "coredns": "dns", "local-path-config": "storage"}[p.Target.Name]
		c.Addons.ByName(addon).Patches = []config.Patch{p}
		expectSaid(t, c, p.Patch, want)
	}
}

func TestThePluginsAreThoseOfTheImage(t *testing.T) {
	dir := release(t, "github.com/coredns/coredns", config.AddonDNS, "Deployment/coredns")
	list := must.Get(os.ReadFile(filepath.Join(dir, "plugin.cfg")))(t)
	var all, once []string
	for _, m := range regexp.MustCompile(`(?m)^(\w+):(.*)`).FindAllStringSubmatch(string(list), -1) {
		all = append(all, m[1])
		if setup, _ := os.ReadFile(filepath.Join(dir, "plugin", m[2], "setup.go")); strings.Contains(string(setup), "plugin.ErrOnce") {
			once = append(once, m[1])
		}
	}
	slices.Sort(all)
	slices.Sort(once)
	if got, want := fmt.Sprint(plugins, onlyOnce), fmt.Sprint(all, once); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// Any text can be examined, and each of its directives has a name.
func FuzzCorefile(f *testing.F) {
	for _, s := range dnsSettings {
		f.Add(s.plugins + "\n" + s.servers)
	}
	f.Add("{ } \"\" { \"\n,\n{")
	c := cluster(f, "")
	f.Fuzz(func(t *testing.T, text string) {
		new(findings).dns(c, corefile("cluster.local", config.DNS{Plugins: text, Servers: text}), false)
		for all := parseCorefile(text); len(all) > 0; all = append(all[1:], all[0].block...) {
			if len(all[0].words) == 0 {
				t.Errorf("%+v has no words", all[0])
			}
		}
	})
}
