//go:build lab

package packages

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
)

// Both passwords begin with secret. tinyproxy allows only few characters in its own.
const (
	secret           = "tr0ub4dor"
	registryPassword = secret + ` it's "$1"`
)

// TestBehindAProxy makes a master and a worker whose only way to images is tinyproxy, which wants a password: only
// its machine, the desk, resolves the registry's name. The registry has its own CA, and another password.
func TestBehindAProxy(t *testing.T) {
	tree := must.Get(hosts.Unpacked(t.Context(), []string{"tinyproxy-bin"}))(t)
	cfg := hosts.Config{
		Names: []string{"m1", "w1", "desk"}, Packages: []string{"openssh-client", "openssh-server", "sudo"},
		Binds: []hosts.Bind{{Source: allPackages(t), Target: "/srv/now"}, {Source: filepath.Join(tree, "usr/bin"), Target: "/srv/proxy"}},
	}
	node.EquipMachines(&cfg)
	s := boot(t, cfg)
	if !s.walk([]step{
		{"a company's network", companyNetwork},
		{"a cluster", applies("", "", kubectl+"wait --for=condition=Ready --timeout=0 node/m1 node/w1")},
	}) {
		return
	}
	s.try([]step{
		{"apt and downloads use the proxy", func(s site) {
			s.must("w1", "test -e /run/apt-had-the-login")
			s.prints("m1", "hactl kube get --from https://"+images.Private+"/release --to /tmp/kube || true", "unknown authority")
		}},
		{"the registry itself follows a dead mirror", func(s site) { s.pulls("first") }},
		{"only a password changes", func(s site) {
			s.startProxy(secret + "-2")
			applies("", "", "true")(s)
			s.pulls("second")
		}},
		{"no password is where others look", noPasswordShows},
		{"the cluster's own traffic is direct", func(s site) {
			s.says("desk", atDesk("hactl status"), "prod is healthy")
			log := s.must("desk", "grep -o 'Request .*: .*' /root/proxy.log | cut -d: -f2- | sort | uniq -c")
			if strings.Contains(log, " 10.") || !strings.Contains(log, "dead.corp.test") {
				s.t.Error("the proxy was asked for an address of the cluster, or never for the first mirror")
			}
		}},
		{"the worker is pruned", func(s site) {
			applies("sed -i /^workers:/d cluster.yaml", "--prune --yes --accept-outage", "true")(s)
			s.hasNoPassword("w1")
		}},
		{"the settings go", func(s site) {
			applies(fmt.Sprintf("sed -i '/^proxy:/d; /^images:/d' cluster.yaml; echo 'images: {mirror: %q}' >>cluster.yaml", images.Mirror), "", "true")(s)
			s.hasNoPassword("m1")
			s.pulls("third")
		}},
	})
}

func (s site) proxyAddress() string { return s.named("desk")[0].Address().String() + ":3128" }

// startProxy starts tinyproxy with a password, and puts that into the file for hactl.
func (s site) startProxy(password string) {
	s.write(s.named("desk"), "/root/proxy.conf", []byte("Port 3128\nBasicAuth me "+password+"\nLogLevel Connect\nLogFile \"/root/proxy.log\"\n"), 0o600)
	s.write(s.named("desk"), "/root/proxy-login", []byte("me:"+password+"\r\n"), 0o600)
	s.must("desk", "systemctl stop proxy; systemd-run --collect --unit proxy /srv/proxy/tinyproxy -d -c /root/proxy.conf")
	s.says("desk", "curl -si --cacert /root/ca.crt --proxy http://me:"+password+"@"+s.proxyAddress()+" https://"+images.Private+"/v2/", "UNAUTHORIZED")
}

func companyNetwork(s site) {
	s.serve(clusterImages(s, "")...)
	ca := must.Get(images.StartPrivateRegistry(s.t.Context(), s.Lab, "robot", registryPassword))(s.t)
	desk, machines := s.named("desk"), s.named("m1", "w1")
	s.furnish()
	s.write(machines, "/run/key.pub", s.read(desk[0], "/root/.ssh/id_ed25519.pub"), 0o644)
	s.on(machines, `set -e; useradd -m admin; usermod -p '*' admin; rm -f /run/nologin
		printf 'admin ALL=NOPASSWD: ALL\nDefaults env_file=/etc/environment\n' >/etc/sudoers.d/admin
		install -D -o admin -m 600 /run/key.pub /home/admin/.ssh/authorized_keys; systemctl start ssh
		echo 'DPkg::Pre-Invoke {"case $https_proxy in *@*) touch /run/apt-had-the-login; esac";};' >/etc/apt/apt.conf.d/99test`)
	for _, h := range machines {
		s.ok(node.Adapt(s.t.Context(), h))
	}
	s.trust()
	s.write(machines, "/etc/environment", fmt.Appendf(nil, "HTTPS_PROXY=http://%s\nHTTP_PROXY=http://%[1]s\n", s.proxyAddress()), 0o644)
	s.must("desk", fmt.Sprintf("ssh admin@%s sudo env | grep HTTPS_PROXY && echo %s dead.corp.test >>/etc/hosts", machines[0].Address(), images.PrivateHostsLine))
	s.write(desk, "/root/ca.crt", ca, 0o644)
	s.startProxy(secret + "-1")
	s.write(desk, "/root/auth.json", fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, images.Private, registryLogin()), 0o600)
	s.write(desk, "/root/cluster.yaml", fmt.Appendf(nil, `apiVersion: hactl/v1
kind: Cluster
name: prod
ssh: {user: admin}
masters: [{name: m1, address: %s}]
workers: [{name: w1, address: %s}]
mastersAsNodes: schedulable
proxy: {url: "http://%s", credentialsFile: proxy-login}
images: {mirrors: {"*": [dead.corp.test, %[4]q], %[4]q: [dead.corp.test]}, caFile: ca.crt, credentialsFile: auth.json}
`, machines[0].Address(), machines[1].Address(), s.proxyAddress(), images.Private), 0o644)
}

func registryLogin() string {
	return base64.StdEncoding.EncodeToString([]byte("robot:" + registryPassword))
}

// pulls runs a pod on each node, whose image must come from the private registry.
func (s site) pulls(name string) {
	s.must("m1", fmt.Sprintf(`set -e; k() { %s"$@"; }
		for node in $(k get nodes -o 'jsonpath={..metadata.name}'); do
			k run %s-$node --image %s/podwork:1 --image-pull-policy Always --overrides "{\"spec\": {\"nodeName\": \"$node\"}}"
		done
		k wait --for=condition=Ready --timeout=2m pods --all || { k describe pods; exit 1; }
		k delete pods --all --now`, kubectl, name, images.Private))
}

// search returns a command that prints the names of the files that have a password.
func search() string { return "grep -rlas -D skip -e " + secret + " -e " + registryLogin() }

func noPasswordShows(s site) {
	s.must("m1", "set -e; mkdir /run/seen; hactl support /run/bundle.tar.gz; tar -xf /run/bundle.tar.gz -C /run/seen; "+kubectl+"get configmaps,nodes,events -A -o yaml >/run/seen/objects")
	for _, host := range []string{"m1", "w1"} {
		s.must(host, "mkdir -p /run/seen; cd /run/seen; journalctl -a >journal; systemctl show containerd >unit; cat /proc/[0-9]*/cmdline >arguments; grep -q containerd journal")
		const want = "600 /etc/containerd/config.toml\n600 /etc/containerd/hactl-proxy.env\n600 /etc/hactl/applied/auth.json\n600 /etc/hactl/applied/proxy-login"
		if got := s.must(host, search()+" /run/seen /etc /var/lib/hactl /var/cache/hactl /var/log --exclude-dir=journal | sort | xargs stat -c '%a %n'"); got != want {
			s.t.Errorf("%s has passwords in\n%s\nwant\n%s", host, got, want)
		}
	}
}

// hasNoPassword also looks at the environment of the containerd that runs.
func (s site) hasNoPassword(host string) {
	s.must(host, "set -e; systemctl is-active containerd; cat /proc/$(systemctl show -p MainPID --value containerd)/environ >/run/environ")
	if got := s.must(host, search()+" /etc /var/lib/hactl /run/environ; grep -rl corp.test /etc/containerd; true"); got != "" {
		s.t.Errorf("%s still has\n%s", host, got)
	}
}
