//go:build lab

package whole

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/test/images"
)

const patchedAddons = `addons:
  monitoring: {withoutGrafana: true}
  dns:
    servers: "corp.test:53 {\n  hosts {\n    192.0.2.1 intranet.corp.test\n  }\n}"
  metrics:
    patches:
      - target: {kind: Deployment, name: metrics-server}
        patch: 'spec: {template: {metadata: {labels: {team: platform}}}}'
`

func useBuiltinAddons(s site) {
	s.step("late nodes get their share", func(s site) { s.spread("w1", "w2") })
	s.step("both families, and a policy", bothFamilies)
	s.step("memory", printMemory)
	s.step("limits", limitsHold)
	s.step("changes survive", changesSurvive)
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

// joinsProveTheNetwork creates a cluster whose nodes come one by one.
func joinsProveTheNetwork(s site) {
	s.hactl("m1", "bootstrap")
	join := "join --worker " + s.hactl("m1", "token", "create", "--worker")
	s.helped("w1", join, "traffic between nodes was not checked", "true")
	s.spread("w1")
	s.until("four ready add-ons, although the second pods wait for a second node", func() error {
		out, err := s.Hactl(s.t.Context(), "m1", "addon", "ls")
		if err == nil && strings.Count(out, " ready ") != 4 {
			err = errors.New(out)
		}
		return err
	})

	s.sh("w2", `nft 'add table inet firewall; add chain inet firewall in { type filter hook input priority 0; }; add rule inet firewall in udp dport 8472 drop'`)
	said := s.helped("w2", join, "UDP port 8472 (VXLAN) is blocked", "nft flush table inet firewall")
	if !strings.Contains(said, "a pod reaches a pod on w1") {
		s.t.Fatalf("the join has not proved the network:\n%s", said)
	}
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

// connect starts the client and the server on these nodes.
func (s site) connect(client, server string) {
	s.t.Helper()
	s.apply(strings.NewReplacer("w1", client, "w2", server, "RequireDualStack", "SingleStack").Replace(clientAndServer))
	s.connected()
}

func (s site) connected() {
	s.t.Helper()
	s.says("hello", "exec", "client", "--", "timeout", "3", "wget", "-qO-", "http://server/")
}

func (s site) disconnect() {
	s.kubectl("delete", "--now", "pod/client", "pod/server", "service/server")
}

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

	s.sh("m1", "systemctl stop hactl-agent")
	s.kubectl("delete", "-n", "kube-system", "deployment", "metrics-server")
	s.sh("m1", "systemctl start hactl-agent")
	s.says("platform", "get", "-n", "kube-system", "deployment", "metrics-server", "-o", "jsonpath={.spec.template.metadata.labels.team}")
	s.says("192.0.2.2", lookup...) // CoreDNS does not reload its file, so this is a new pod
	s.spread("w1", "w2")
}

// limitsHold shows that the lab's nodes are real enough: a container's image comes from the registry, its root is an
// overlay, and its memory is limited.
func limitsHold(s site) {
	ns := s.namespace()
	s.apply(`apiVersion: v1
kind: Pod
metadata: {name: greedy}
spec:
  restartPolicy: Never
  containers:
  - name: busybox
    image: `+images.BusyboxName+`
    imagePullPolicy: Always
    command: [sh, -c, "grep ' / ' /proc/mounts; exec dd if=/dev/zero of=/dev/null bs=200M count=1"]
    resources: {limits: {memory: 50Mi}}
`, "-n", ns)
	s.says("137", "get", "-n", ns, "pod", "greedy", "-o", "jsonpath={.status.containerStatuses[0].state.terminated.exitCode}")
	s.says("overlay / overlay", "logs", "-n", ns, "greedy")
}
