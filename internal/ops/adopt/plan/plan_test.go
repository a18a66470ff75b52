//go:build e2e

package plan

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/frontdoor"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// written returns the facts of m1 in a cluster of three, from the manifests that the real kubeadm writes
// for a ClusterConfiguration with these lines.
func written(t *testing.T, lines string) Facts {
	t.Helper()
	bin, version, err := programs.Find(t.Context(), programs.Kubeadm)
	must.Do(t, err)
	dir := t.TempDir()
	f := Facts{
		Kubeadm:   "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: " + version + "\n" + lines,
		Manifests: map[string]Pod{},
		Names:     []string{"m1", "kubernetes", "kubernetes.default.svc.cluster.local", "10.96.0.1", "192.0.2.1"},
	}
	must.Do(t, os.WriteFile(filepath.Join(dir, "config"), []byte(f.Kubeadm+`
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 192.0.2.1}
nodeRegistration: {name: m1, criSocket: "unix://`+dir+`/none"}`), 0o600))
	for _, phase := range [][]string{{"control-plane", "all"}, {"etcd", "local"}} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "kubeadm"), "init", "phase", phase[0], phase[1], "--dry-run", "--config", filepath.Join(dir, "config"))
		cmd.Env = []string{"KUBEADM_INIT_DRYRUN_DIR=" + dir}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	for i := 1; i <= 3; i++ {
		name, address := fmt.Sprint("m", i), fmt.Sprint("192.0.2.", i)
		for _, component := range Components() {
			text := must.Get(os.ReadFile(filepath.Join(dir, component+".yaml")))(t)
			var pod Pod
			must.Do(t, yaml.Unmarshal([]byte(strings.NewReplacer("=m1", "="+name, "192.0.2.1", address).Replace(string(text))), &pod))
			if i == 1 {
				f.Manifests[component+".yaml"] = pod
			}
			pod.Spec.NodeName = name
			f.Mirrors = append(f.Mirrors, pod)
		}
		f.Members = append(f.Members, etcdadmin.MemberStatus{
			Name: name, PeerURLs: []string{"https://" + address + ":2380"}, Reachable: true, LeaderID: "1", Role: etcdadmin.Voter, Version: "3.7.0",
		})
	}
	return f
}

// args returns a section with extraArgs, each given as name=value.
func args(section string, flags ...string) string {
	var list []string
	for _, flag := range flags {
		name, value, _ := strings.Cut(flag, "=")
		list = append(list, fmt.Sprintf("{name: %s, value: %q}", name, value))
	}
	body := "{extraArgs: [" + strings.Join(list, ", ") + "]}"
	if section == "etcd" {
		body = "{local: " + body + "}"
	}
	return section + ": " + body + "\n"
}

func door(d frontdoor.Door) func(*Facts) {
	return func(f *Facts) { f.Doors = map[string]*frontdoor.Door{"door.conf": &d} }
}

// running gives Kubernetes' components another version.
func running(version string) func(*Facts) {
	return func(f *Facts) {
		for _, pod := range f.Mirrors {
			if c := &pod.Spec.Containers[0]; strings.Contains(c.Image, "/kube-") {
				c.Image = c.Image[:strings.LastIndex(c.Image, ":")] + ":" + version
			}
		}
	}
}

// commandLines returns what hactl would run on m1 with the file that the plan prints, until the commit.
func commandLines(t *testing.T, p Plan) (file, lines string) {
	t.Helper()
	text := must.Get(config.BriefWithVersion(p.Cluster))(t)
	c, err := config.Parse("cluster.yaml", text)
	if err != nil || len(Deviations(p.Cluster, c)) > 0 {
		t.Fatalf("the file is not the plan: %v\n%s", err, text)
	}
	p.Elections.Join(c)
	api, err1 := kube.APIServer(layout.Layout{}, c, p.Master)
	manager, err2 := kube.ControllerManager(layout.Layout{}, c, p.Master)
	scheduler, err3 := kube.Scheduler(layout.Layout{}, c, p.Master)
	if err1 != nil || err2 != nil || err3 != nil {
		t.Fatal(err1, err2, err3)
	}
	for name, argv := range map[string][]string{"api": api, "manager": manager, "scheduler": scheduler} {
		for _, arg := range argv {
			lines += name + " " + arg + ";\n"
		}
	}
	return string(text), lines
}

// keeps expects a plan with these texts in the file, the command lines or the differences.
func keeps(t *testing.T, f Facts, want ...string) {
	t.Helper()
	p := Make(f)
	if len(p.Refusals) > 0 {
		t.Fatal(p.Refusals)
	}
	file, lines := commandLines(t, p)
	for _, text := range want {
		if all := file + lines + strings.Join(p.Differences, "\n"); !strings.Contains(all, text) {
			t.Errorf("no %q in:\n%s", text, all)
		}
	}
}

func refuses(t *testing.T, f Facts, why string) {
	t.Helper()
	if got := fmt.Sprint(Make(f).Refusals); !strings.Contains(got, why) {
		t.Errorf("want a refusal because of %q, got %s", why, got)
	}
}

func TestWhatIsKept(t *testing.T) {
	for _, c := range []struct {
		name, kubeadm string
		change        func(*Facts)
		want          []string
	}{
		{name: "kubeadm's defaults", want: []string{"api --secure-port=6444;", "allow it in firewalls", "address: 192.0.2.3", "commit encrypts"}},
		{
			name: "flags", kubeadm: args("apiServer", "enable-admission-plugins=NodeRestriction,AlwaysPullImages", "encryption-provider-config=/etc/kubernetes/pki/enc.yaml") +
				args("scheduler", "leader-elect-resource-name=ours", "bind-address=0.0.0.0") + args("etcd", "quota-backend-bytes=4294967296", "listen-metrics-urls=http://0.0.0.0:2381"),
			want: []string{
				"AlwaysPullImages;", "api --encryption-provider-config=/etc/kubernetes/pki/enc.yaml;", "scheduler --leader-elect-resource-name=ours;",
				"scheduler --bind-address=0.0.0.0;", "quota: 4Gi", "no longer at http://0.0.0.0:2381",
			},
		},
		{
			name: "plugins without NodeRestriction", kubeadm: args("apiServer", "enable-admission-plugins=AlwaysPullImages"),
			want: []string{"api --enable-admission-plugins=AlwaysPullImages,NodeRestriction;", "NodeRestriction is on"},
		},
		{
			name: "the user's files where hactl has its own", kubeadm: args("apiServer", "audit-policy-file=/etc/kubernetes/audit-policy.yaml",
				"authentication-config=/etc/kubernetes/authentication.yaml", "encryption-provider-config=/etc/kubernetes/encryption.yaml",
				"egress-selector-config-file=/etc/kubernetes/egress-selector.yaml"),
			want: []string{
				"audit-policy-file: /etc/kubernetes/audit-policy.yaml", ": /etc/kubernetes/authentication.yaml",
				"encryption-provider-config: /etc/kubernetes/encryption.yaml", "egress-selector-config-file: /etc/kubernetes/egress-selector.yaml",
			},
		},
		{name: "a proxy", kubeadm: "apiServer: {extraEnvs: [{name: https_proxy, value: 'proxy:3128'}, {name: no_proxy, value: .svc}]}\n" +
			"scheduler: {extraEnvs: [{name: ftp_proxy, value: x}]}", want: []string{"url: http://proxy:3128", "- .svc", "apiServer: true"}},
		{name: "node names with dots", change: func(f *Facts) {
			for i := range f.Members {
				name := f.Members[i].Name
				f.Members[i].Name += ".example.test"
				argv := f.Mirrors[4*i].Spec.Containers[0].Command
				argv[slices.Index(argv, "--name="+name)] += ".example.test"
			}
		}, want: []string{"name: m1.example.test", "name: m3.example.test"}},
		{name: "a name that is no label", kubeadm: "clusterName: Prod.A", want: []string{"name: prod-a", "manager --cluster-name=Prod.A;"}},
		{name: "OIDC", kubeadm: args("apiServer", "oidc-issuer-url=https://id.example.test", "oidc-client-id=k"), want: []string{
			"issuerURL: https://id.example.test", "api --authentication-config=/etc/kubernetes/authentication.yaml;", "--discovery-file",
		}},
		{
			name: "keepalived, and HAProxy at another port", kubeadm: "controlPlaneEndpoint: api.example.test:8443",
			change: func(f *Facts) {
				door(frontdoor.Door{Virtual: []string{"192.0.2.9"}})(f)
				f.Resolved, f.Names = []string{"192.0.2.9"}, append(f.Names, "api.example.test")
			},
			want: []string{"host: 192.0.2.9", "virtual: true", "- api.example.test", "door.conf stays in use"},
		},
		{
			name: "kube-vip", kubeadm: "controlPlaneEndpoint: 192.0.2.9",
			change: func(f *Facts) {
				var pod Pod
				pod.Metadata.Name = "kube-vip"
				f.Manifests["vip.yaml"] = pod
			},
			want: []string{"host: 192.0.2.9", "allAddresses: true", "kube-vip stays in use"},
		},
		{
			name:   "HAProxy in front of localhost",
			change: door(frontdoor.Door{Servers: []frontdoor.Server{{HostPort: frontdoor.HostPort{Host: "localhost", Port: 6443}}}}),
			want:   []string{"allAddresses: true", "door.conf stays in use"},
		},
		{name: "a balancer elsewhere", kubeadm: "controlPlaneEndpoint: 192.0.2.9", want: []string{"host: 192.0.2.9"}},
		{name: "too old to encrypt", change: running("v1.33.5"), want: []string{"Secrets stay unencrypted", "remove --pod-infra-container-image"}},
		{
			name: "rotated audit logs", kubeadm: args("apiServer", "audit-log-path=/var/log/api.log", "audit-log-maxsize=7"),
			want: []string{"api --audit-log-maxage=366;", "api --audit-log-maxbackup=100;", "api --audit-log-maxsize=7;"},
		},
		{
			name: "rotated audit logs of a release that keeps all", kubeadm: args("apiServer", "audit-log-path=/var/log/api.log"), change: running("v1.35.4"),
			want: []string{"api --audit-log-maxage=0;", "api --audit-log-maxbackup=0;", "api --audit-log-maxsize=100;"},
		},
		{name: "one master", change: func(f *Facts) { f.Mirrors, f.Members = f.Mirrors[:4], f.Members[:1] }, want: []string{"the API is down"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := written(t, c.kubeadm)
			if c.change != nil {
				c.change(&f)
			}
			keeps(t, f, c.want...)
		})
	}
}

func TestWhatIsRefused(t *testing.T) {
	plain := written(t, "")
	for _, c := range []struct {
		want, kubeadm string
		change        func(*Facts)
	}{
		{want: "m3 is not a healthy voter", change: func(f *Facts) { f.Members[2].Reachable = false }},
		{want: "which no master runs", change: func(f *Facts) { f.Mirrors = f.Mirrors[:8] }},
		{want: "with two masters", change: func(f *Facts) { f.Mirrors, f.Members = f.Mirrors[:8], f.Members[:2] }},
		{want: "etcd has no member m3", change: func(f *Facts) { f.Members = f.Members[:2] }},
		{want: "has no static pod etcd", change: func(f *Facts) { delete(f.Manifests, "etcd.yaml") }},
		{want: "old.bak is a second manifest", change: func(f *Facts) { f.Manifests["old.bak"] = f.Manifests["etcd.yaml"] }},
		{want: "m1 and m2 differ in apiServer.extraArgs.v", change: func(f *Facts) {
			c := f.Mirrors[5].Spec.Containers[0]
			c.Args = []string{"--v=4"}
			f.Mirrors[5].Spec.Containers = []container{c}
		}},
		{want: "m2 runs images of v1.36.3", change: func(f *Facts) {
			c := f.Mirrors[5].Spec.Containers[0]
			c.Image = "registry.example.test:5000/kube-apiserver:v1.36.3"
			f.Mirrors[5].Spec.Containers = []container{c}
		}},
		{want: "--config", kubeadm: args("scheduler", "config=/etc/kubernetes/scheduler.yaml")},
		{want: "etcd-servers-overrides", kubeadm: args("apiServer", "etcd-servers-overrides=/events#https://192.0.2.8:2379")},
		{want: "--anonymous-auth=false", kubeadm: args("apiServer", "anonymous-auth=false")},
		{want: "--service-account-issuer twice", kubeadm: args("apiServer", "service-account-issuer=https://a.test", "service-account-issuer=https://b.test")},
		{want: "max-request-bytes", kubeadm: args("etcd", "max-request-bytes=9000000")},
		{want: "the variable GOGC", kubeadm: "apiServer: {extraEnvs: [{name: GOGC, value: '50'}]}"},
		{want: "/inside is not the machine's", kubeadm: "apiServer: {extraVolumes: [{name: a, hostPath: /outside, mountPath: /inside}]}"},
	} {
		t.Run(c.want, func(t *testing.T) {
			f := plain
			f.Manifests, f.Mirrors, f.Members = maps.Clone(f.Manifests), slices.Clone(f.Mirrors), slices.Clone(f.Members)
			if c.kubeadm != "" {
				f = written(t, c.kubeadm)
			}
			if c.change != nil {
				c.change(&f)
			}
			refuses(t, f, c.want)
		})
	}
}

func TestDepartures(t *testing.T) {
	f := written(t, "")
	f.Names = append(f.Names, "api.example.test")
	for want, change := range map[string]func(*config.Cluster){
		"": func(c *config.Cluster) {
			c.Name, c.Etcd.Backup.Keep, c.FrontDoor.SANs = "other", 3, append(c.FrontDoor.SANs, "more.example.test")
		},
		"singletons.kube-controller-manager.extraArgs.leader-elect singletons.kube-scheduler.extraArgs.leader-elect": Make(f).Elections.Join,

		"frontDoor.allAddresses": func(c *config.Cluster) { c.FrontDoor.AllAddresses = false },
		"proxy.apiServer":        func(c *config.Cluster) { c.Proxy.APIServer = true },

		"frontDoor.sans":     func(c *config.Cluster) { c.FrontDoor.SANs = nil },
		"kubernetes.version": func(c *config.Cluster) { c.Kubernetes.Version = "v1.38.0" },
		"addons":             func(c *config.Cluster) { c.Addons.Network.Enabled = true },
		"masters":            func(c *config.Cluster) { c.Masters = c.Masters[:1] },
	} {
		given := Make(f).Cluster
		change(given)
		if got := strings.Join(Deviations(Make(f).Cluster, given), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
