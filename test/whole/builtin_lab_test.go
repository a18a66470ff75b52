//go:build lab

package whole

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/images"
)

const patchedAddons = `nodeFailover: traffic
addons:
  dns:
    servers: "corp.test:53 {\n  hosts {\n    192.0.2.1 intranet.corp.test\n  }\n}"
  metrics:
    patches:
      - target: {kind: Deployment, name: metrics-server}
        patch: 'spec: {template: {metadata: {labels: {team: platform}}}}'
`

// One cluster with dual stack and its own domain, whose nodes come one by one. It begins without any, so its master is
// no node. With a second master, another agent would act while the test has stopped this one.
func TestBuiltinAddons(t *testing.T) {
	s := prepared(t, Options{Masters: 1, Workers: 2, MastersAsNodes: "none", DualStack: true, Kubernetes: []string{"clusterDomain: example.test"}, Config: patchedAddons})
	s.ok(s.Bootstrap(t.Context(), "m1"))
	for _, step := range []struct {
		name string
		do   func(site)
	}{
		{"joins prove the network", joinsProveTheNetwork},
		{"late nodes get their share", func(s site) { s.spread("w1", "w2") }},
		{"both families, and a policy", bothFamilies},
		{"memory", printMemory},
		{"changes survive", changesSurvive},
		{"a node is lost", aNodeIsLost},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(site{s.Cluster, t}) }) {
			return
		}
	}
}

// spread waits until every given node, and no other, has a ready metrics-server and two CoreDNS: the Deployment's and its own.
func (s site) spread(nodes ...string) {
	s.t.Helper()
	for app, each := range map[string]int{"kube-dns": 2, "metrics-server": 1} {
		s.until(fmt.Sprint(app, " on ", nodes), func() error {
			out, err := s.Kubectl(s.t.Context(), "get", "-n", "kube-system", "endpointslices", "-l", "kubernetes.io/service-name="+app,
				"-o", "jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].nodeName}")
			if err == nil && !slices.Equal(slices.Sorted(strings.FieldsSeq(out)), slices.Sorted(slices.Values(slices.Repeat(nodes, each)))) {
				err = errors.New("it is on: " + out)
			}
			return err
		})
	}
}

func joinsProveTheNetwork(s site) {
	token := s.hactl("m1", "token", "create", "--worker")
	join := func(node, want string) {
		s.t.Helper()
		out, _ := s.Exec(s.t.Context(), node, "sh", "-c", `"$0" join --worker "$1" 2>&1; echo "exit $?"`, hostcluster.Hactl, token)
		if !strings.Contains(out, want) || strings.Contains(out, "exit 0") == strings.Contains(want, "8472") {
			s.t.Fatalf("join on %s does not say %q:\n%s", node, want, out)
		}
	}
	join("w1", "traffic between nodes was not checked")
	s.spread("w1")
	s.until("four ready add-ons, although the second pods wait for a second node", func() error {
		out, err := s.Hactl(s.t.Context(), "m1", "addon", "ls")
		if err == nil && strings.Count(out, " ready ") != 4 {
			err = errors.New(out)
		}
		return err
	})

	s.sh("w2", `nft 'add table inet firewall; add chain inet firewall in { type filter hook input priority 0; }; add rule inet firewall in udp dport 8472 drop'`)
	join("w2", "UDP port 8472 (VXLAN) is blocked")
	s.sh("w2", "nft delete table inet firewall")
	join("w2", "a pod reaches a pod on w1")
	s.until("no test pod", func() error {
		out, err := s.Kubectl(s.t.Context(), "get", "-n", "kube-system", "pods", "-l", "k8s-app=hactl-netcheck", "-o", "name")
		if err == nil && out != "" {
			err = errors.New(out)
		}
		return err
	})
}

const clientAndServer = `apiVersion: v1
kind: Pod
metadata: {name: server, labels: {app: server}}
spec:
  nodeName: w2
  containers: [{name: server, image: ` + images.BusyboxName + `, command: [sh, -c, "mkdir /www; echo hello >/www/index.html; exec httpd -f -h /www"]}]
---
apiVersion: v1
kind: Service
metadata: {name: server}
spec: {selector: {app: server}, ipFamilyPolicy: RequireDualStack, ports: [{port: 80}]}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: w1
  containers: [{name: client, image: ` + images.BusyboxName + `, command: [sleep, "3600"]}]
`

func bothFamilies(s site) {
	s.apply(clientAndServer)
	get := func(host string) []string {
		return []string{"exec", "client", "--", "sh", "-c", `timeout 3 wget -qO- "http://$0/" || echo blocked`, host}
	}
	addresses := strings.Fields(s.kubectl("get", "service", "server", "-o", "jsonpath={.spec.clusterIPs[*]}"))
	hosts := []string{addresses[0], "[" + addresses[1] + "]"}
	for _, host := range append(hosts, "server", "server.default.svc.example.test") {
		s.says("hello", get(host)...)
	}
	s.apply("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed}, spec: {podSelector: {matchLabels: {app: server}}}}")
	for _, host := range hosts {
		s.says("blocked", get(host)...)
	}
	s.kubectl("patch", "networkpolicy", "closed", "-p", `{"spec": {"ingress": [{"from": [{"podSelector": {}}]}]}}`)
	for _, host := range hosts {
		s.says("hello", get(host)...)
	}
}

func printMemory(s site) {
	for _, node := range s.Workers {
		s.t.Logf("%s, resident memory in MiB (of which not backed by files):\n%s", node, s.sh(node, `cat /proc/[0-9]*/status 2>/dev/null | awk '
			/^Name:/ { name = $2 } /^VmRSS:/ { rss[name] += $2 } /^RssAnon:/ { anon[name] += $2 }
			END { for (n in rss) if (n ~ /flanneld|netpol|kube|coredns|metrics|containerd|hactl/) printf "%-16s %4d (%d)\n", n, rss[n]/1024, anon[n]/1024 }' | sort`))
	}
}

func changesSurvive(s site) {
	lookup := []string{"exec", "client", "--", "nslookup", "-type=a", "intranet.corp.test"}
	s.says("192.0.2.1", lookup...)

	s.sh("m1", "cp "+ConfigFile+" /tmp/good; sed -i 's/labels: {team/lables: {team/' "+ConfigFile)
	if _, err := s.Hactl(s.t.Context(), "m1", "bootstrap"); err == nil {
		s.t.Fatal("bootstrap accepts a broken patch")
	}
	s.sh("m1", "sed s/192.0.2.1/192.0.2.2/ /tmp/good >"+ConfigFile)
	s.hactl("m1", "bootstrap")
	s.says("192.0.2.2", lookup...) // CoreDNS does not reload its file, so this is a new pod

	s.sh("m1", "systemctl stop hactl-agent")
	s.kubectl("delete", "-n", "kube-system", "deployment", "metrics-server")
	s.sh("m1", "systemctl start hactl-agent")
	s.says("platform", "get", "-n", "kube-system", "deployment", "metrics-server", "-o", "jsonpath={.spec.template.metadata.labels.team}")
	s.spread("w1", "w2")
}

func aNodeIsLost(s site) {
	s.ok(s.PowerOff(s.t.Context(), "w2"))
	s.spread("w1")
	s.says("example.test", "exec", "client", "--", "nslookup", "-type=a", "kubernetes.default.svc.example.test")
	s.says("w1", "top", "node", "w1")
	s.kubectl("delete", "namespace", s.kubectl("create", "namespace", "brief", "-o", "jsonpath={.metadata.name}"), "--timeout=5m")
	s.ok(s.PowerOn(s.t.Context(), "w2"))
	s.spread("w1", "w2")
}
