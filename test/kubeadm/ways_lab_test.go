//go:build lab

package kubeadm

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
)

// obstacles puts a network policy and a node's firewall in the way, one after the other. It needs the plan on all
// masters, and leaves them prepared, with kubeadm's pods running.
func (s *story) obstacles(t *testing.T) {
	const policy = "/root/policy.yaml"
	must.Do(t, s.Write(t.Context(), "w1", policy, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: chart},
  spec: {podSelector: {matchLabels: {app: operator}}, egress: [{ports: [{port: 443}, {port: 6443}]}]}}`, 0o644))
	s.kubectl(t, "create", "-f", policy)
	s.refused(t, "m1", "NetworkPolicy default/chart", "adopt", "plan")
	s.kubectl(t, "delete", "-f", policy)

	defer s.drop(t, "w1", "output", "6444")()
	must.Do(t, s.Each(s.Masters, func(h *hosts.Host) error {
		s.refused(t, h.Name(), "would use the API: w1", "adopt", "apply", "--timeout=10m", "-f", planned)
		return nil
	}))
	s.staticPods(t, 4*len(s.Masters))
}

func (s *story) drop(t *testing.T, host, hook, port string) (lift func()) {
	s.sh(t, host, "nft 'add table inet firewall; add chain inet firewall c { type filter hook "+hook+" priority 0; }; add rule inet firewall c tcp dport "+port+" drop'")
	return func() { s.sh(t, host, "nft delete table inet firewall") }
}

// passThrough is a cloud balancer's address, which a master only has as a route.
const passThrough = "10.245.1.249"

// watchLocalhost asks m3's 127.0.0.1:6443 every second, as kube-vip does. It is for several masters, and ends
// with a power cut.
func (s *story) watchLocalhost(t *testing.T) {
	must.Do(t, s.Write(t.Context(), "m3", "/root/watch.sh",
		"while sleep 1; do curl -sk --noproxy 127.0.0.1 --max-time 10 -o /dev/null https://127.0.0.1:6443/healthz && printf . || printf x; done >/root/localhost\n", 0o644))
	s.sh(t, "m3", "systemd-run -q sh /root/watch.sh")
}

// localhostStayed fails if kube-vip would have lost its lease, which it tries to renew three times.
func (s *story) localhostStayed(t *testing.T) {
	if got := s.sh(t, "m3", "cat /root/localhost"); strings.Contains(got, "xxx") || !strings.Contains(got, ".") {
		t.Errorf("the answers (.) and failures (x) at m3's 127.0.0.1:6443: %s", got)
	}
}

// everyAddressServes asks as keepalived's check script, kube-vip and a pass-through balancer do.
func (s *story) everyAddressServes(t *testing.T) {
	for _, m := range s.Masters {
		s.sh(t, m, `ip route replace local `+passThrough+` dev lo
get() { curl -sSf --noproxy '*' --max-time 30 -o /dev/null "$@"; }
get -k https://localhost:6443/healthz
if ip address show lo | grep -q ::1/; then get -gk 'https://[::1]:6443/healthz'; fi
for address in 127.0.0.1 `+VIP+` `+passThrough+`; do
	get --cacert /etc/kubernetes/pki/ca.crt --resolve kubernetes:6443:$address https://kubernetes:6443/healthz
done`)
	}
}
