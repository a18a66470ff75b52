//go:build lab

package whole

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
)

const apiClientPod = `apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: w1
  terminationGracePeriodSeconds: 0
  containers: [{name: client, image: ` + images.BusyboxName + `, command: [sleep, "3535"]}]
`

// loseAMasterUnderAPod has clients that connect from the network namespace of a pod on w1.
func loseAMasterUnderAPod(s site) {
	t, ctx := s.t, s.t.Context()
	p := pod{site: s, ns: s.namespace()}
	s.apply(apiClientPod, "-n", p.ns)
	s.kubectl("create", "-n", p.ns, "configmap", "clock")
	s.says("Running", "get", "-n", p.ns, "pod", "client")
	p.pid = must.Get(strconv.Atoi(s.sh("w1", "pgrep -nxf 'sleep 3535'")))(s.t)
	p.isDiverted()

	t.Log("NetworkPolicies decide, also during all that follows")
	s.apply("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: api}, spec: {podSelector: {}, policyTypes: [Egress]}}", "-n", p.ns)
	p.curlExits(28)
	var masters []string
	for _, m := range s.Masters {
		masters = append(masters, fmt.Sprintf(`{"ipBlock": {"cidr": "%s/32"}}`, p.host(m).Address()))
	}
	s.kubectl("patch", "-n", p.ns, "networkpolicy", "api", "-p", `{"spec": {"egress": [{"ports": [{"port": 6444}], "to": [`+strings.Join(masters, ",")+`]}]}}`)
	p.curlExits(0)

	t.Log("without the unit, kube-proxy decides and the status says so")
	s.sh("w1", "systemctl stop hactl-pods")
	p.curlExits(0)
	p.prints("w1", "pods do not use the balancer", hostcluster.Hactl+" status || true")
	if left := s.sh("w1", "nft list tables; ip rule"); strings.Contains(left, "hactl-pods") || strings.Contains(left, "26721") {
		t.Errorf("something is left:\n%s", left)
	}
	s.sh("w1", "systemctl start hactl-config")
	p.prints("m1", "pod-access", hostcluster.Hactl+" status -o json || true")
	s.sh("w1", "systemctl start hactl-pods")
	p.isDiverted()
	s.sh("w1", "systemctl start hactl-config")

	t.Log("the balancer stays closed to other machines")
	if ports := s.sh("w1", "ss -Hltnp"); strings.Contains(ports, ":6444 ") || strings.Count(ports, ":6443 ") != strings.Count(ports, "127.0.0.1:6443 ") {
		t.Errorf("a port is open:\n%s", ports)
	}
	for _, port := range []string{"6443", "6444"} {
		p.prints("m1", "exit 7", fmt.Sprintf(`curl -sk https://%s:%s; echo "exit $?"`, p.host("w1").Address(), port))
	}

	p.notices("a restart of hactl-pods", "m1", nothing, func() { s.sh("w1", "systemctl restart hactl-pods; systemctl restart hactl-pods") })

	r := must.Get(s.Report(ctx, "m1"))(s.t)
	lost := r.Etcd.Leader
	others := slices.DeleteFunc(slices.Clone(s.Masters), func(m string) bool { return m == lost })
	address, since := p.host(lost).Address().String(), time.Now()
	endpoints := p.endpointsAt(others[0])
	p.notices("a power cut of etcd's leader, "+lost, others[0], newConnection, func() {
		since = time.Now()
		s.ok(s.PowerOff(ctx, lost))
	})
	t.Logf("the EndpointSlice followed after %v", p.dropped(endpoints, address).Sub(since).Round(time.Millisecond))
	s.until("an agent to have caused that", func() error { // an API server may be the first to copy the leases
		journal := fmt.Sprintf("journalctl -u hactl-agent --since @%d -o cat", since.Unix())
		if out := s.sh(others[0], journal) + s.sh(others[1], journal); !strings.Contains(out, "deleted the master lease") {
			return errors.New(out)
		}
		return nil
	})
	s.ok(s.PowerOn(ctx, lost))
	s.says(`"`+address+`"`, "get", "endpointslice", "kubernetes", "-o", "jsonpath={.endpoints[*].addresses}")

	s.await()
	p.notices("nft flush ruleset", "m1", nothing, func() { s.sh("w1", "nft flush ruleset") })
	s.kubectl("delete", "pods", "-n", "kube-system", "--field-selector=spec.nodeName=w1", "-l", "k8s-app in (kube-proxy, flannel)") // for their rules
}

// pod is the pod client on w1.
type pod struct {
	site
	ns  string
	pid int // on w1
}

// isDiverted also shows that the host's nft can read the table.
func (p pod) isDiverted() {
	p.t.Helper()
	p.prints("w1", "through the balancer", "systemctl show -p StatusText hactl-pods")
	p.prints("w1", "dnat to", "nft list table ip hactl-pods")
}

func (p pod) curlExits(code int) {
	p.t.Helper()
	p.prints("w1", fmt.Sprintf("exit %d.", code),
		fmt.Sprintf(`nsenter -n -t %d curl -sk --connect-timeout 3 -o /dev/null https://%s/version; echo "exit $?."`, p.pid, apiService))
}
