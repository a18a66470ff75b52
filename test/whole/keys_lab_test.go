//go:build lab

package whole

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

// A master is stolen and replaced, and the other masters and a worker get new keys.
func TestNodesOutliveTheirKeys(t *testing.T) {
	const compaction = "apiServer: {extraArgs: {etcd-compaction-interval: 20s}}\n" // the last step waits for two
	own(t, Options{Workers: 1, Spares: 1, Config: compaction}).underPods(aMasterIsStolen)
}

// All CAs expire, and with them the kubelets' certificates.
func TestNodesOutliveAnExpiredCA(t *testing.T) {
	own(t, Options{Workers: 1}).underPods(theCAsExpire)
}

// underPods does a task of docs/certificates.md, which ends with new pods in kube-system. The users' pods keep running.
func (s site) underPods(task func(site)) {
	s.apply(strings.NewReplacer("w2", "m1", "RequireDualStack", "SingleStack").Replace(clientAndServer))
	s.says("hello", "exec", "client", "--", "timeout", "3", "wget", "-qO-", "http://server/")
	defer outage{site: s}.goOn("^(sleep 3600|httpd -f)", "m1", "w1")()
	task(s)
	s.kubectl("delete", "pods", "--all", "--namespace", "kube-system", "--timeout", Patience.String())
	s.ok(s.Await(s.t.Context()))
	s.says("hello", "exec", "client", "--", "timeout", "3", "wget", "-qO-", "http://server/")
	for _, name := range s.members() {
		s.says(name, "top", "node", name) // from metrics-server, which asks the kubelet
	}
}

func (s site) members() []string { return slices.Concat(s.Masters, s.Workers) }

func (s site) machine(name string) *hosts.Host { return outage{site: s}.host(name) }

// opens tries the certificates of a master at the ports of all other machines. Only the servers' decisions count.
func (s site) opens(master string) (open, closed []string) {
	for _, name := range s.members() {
		certs := map[string]string{"10250/pods": "apiserver-kubelet-client"}
		if slices.Contains(s.Masters, name) {
			certs["2379/version"], certs["6444/apis"], certs["9443/livez"], certs["6443/apis"] = "apiserver-etcd-client", "controller-manager", "hactl/admin", "kubelet"
		}
		for path, cert := range certs {
			door := fmt.Sprintf("https://%s:%s --cert ", s.machine(name).Address(), path)
			if cert == "kubelet" {
				door += "/var/lib/kubelet/pki/kubelet-client-current.pem"
			} else {
				door += fmt.Sprintf("%s.crt --key %[1]s.key", cert)
			}
			status := s.sh(master, "cd /etc/kubernetes/pki; curl -ks -m 30 -o /dev/null -w '%{http_code}' "+door+" || true")
			if status == "200" || status == "415" { // etcd wants gRPC
				open = append(open, door)
			} else {
				closed = append(closed, door+": "+status)
			}
		}
	}
	return open, closed
}

func (s site) opensAll(master string) {
	s.t.Helper()
	s.until("the certificates of "+master+" to be accepted everywhere", func() error {
		if _, closed := s.opens(master); len(closed) > 0 {
			return fmt.Errorf("not at %q", closed)
		}
		return nil
	})
}

// aMasterIsStolen replaces m3 by s1. m3 keeps its keys, its kubelet and the timer that asks for certificates of a new CA.
func aMasterIsStolen(s site) {
	s.sh("m3", "systemctl stop hactl-agent 'podmaster@*' kube-apiserver hactl-etcd")
	entry := func(name string) string {
		return fmt.Sprintf("name: %s, address: %s}", name, s.machine(name).Address())
	}
	text := strings.Replace(s.sh("m1", "cat "+ConfigFile), entry("m3"), entry("s1"), 1) + "\n"
	s.Masters = []string{"m1", "m2", "s1"}
	s.ok(s.Write(s.t.Context(), "s1", "/etc/hactl/token", s.sh("m1", "cat /etc/hactl/token")+"\n", 0o600))
	for _, name := range s.Masters {
		s.ok(s.Write(s.t.Context(), name, ConfigFile, text, 0o644))
	}
	s.hactl("s1", "join")
	s.ok(s.Bootstrap(s.t.Context(), "m1", "m2"))
	s.told("m1", "cert revoke-node m3 --yes")
	s.opensAll("m3")

	s.told("m2", "cert rotate-all --yes --at-once --timeout 40m")
	s.opensAll("m1")
	if open, _ := s.opens("m3"); len(open) > 0 {
		s.t.Errorf("the former master is still accepted at %q", open)
	}
	s.ok(s.PowerOff(s.t.Context(), "m3"))
}

// theCAsExpire leaves the machines as a restart after the expiry would find them, but with their pods running.
func theCAsExpire(s site) {
	const pki = "/etc/kubernetes/pki/"
	ctx, end := s.t.Context(), time.Now().Add(-time.Second)
	for _, name := range []string{"ca", "etcd/ca", "front-proxy-ca"} {
		ca, err := tls.X509KeyPair([]byte(s.sh("m1", "cat "+pki+name+".crt")), []byte(s.sh("m1", "cat "+pki+name+".key")))
		s.ok(err)
		expired := func(cert *x509.Certificate) []byte {
			cert.NotAfter = end
			der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
			s.ok(err)
			return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		}
		text := expired(ca.Leaf)
		for _, member := range s.members() {
			h := s.machine(member)
			if name == "ca" { // Kubernetes signs nothing for longer than its CA lasts
				s.sh(h.Name(), "systemctl stop kubelet hactl-config.timer hactl-config.service")
				for _, kind := range []string{"client", "server"} {
					file := s.sh(h.Name(), "realpath /var/lib/kubelet/pki/kubelet-"+kind+"-current.pem")
					both := []byte(s.sh(h.Name(), "cat "+file) + "\n")
					pair, err := tls.X509KeyPair(both, both)
					s.ok(err)
					_, key := pem.Decode(both)
					s.ok(h.WriteFile(ctx, file, append(expired(pair.Leaf), key...), 0o600))
				}
			}
			if name == "ca" || slices.Contains(s.Masters, h.Name()) {
				s.ok(h.WriteFile(ctx, pki+name+".crt", text, 0o644))
			}
		}
	}
	on := func(names []string, script string) {
		s.ok(s.Each(names, func(h *hosts.Host) error {
			_, err := h.Exec(ctx, "sh", "-ec", script)
			return err
		}))
	}
	// An API server that is still ending would answer after the renewal, or take a minute if its etcd has gone first.
	on(s.Masters, "systemctl stop kube-apiserver")
	on(s.members(), "systemctl try-restart --no-block 'hactl-*.service' 'podmaster@*'; systemctl start --no-block kubelet hactl-config.timer")
	on(s.Masters, "systemctl start --no-block kube-apiserver")
	s.until("the API to fail", func() error {
		if out, err := s.Kubectl(ctx, "get", "nodes", "--request-timeout=10s"); err == nil {
			return fmt.Errorf("it works with expired CAs:\n%s", out)
		}
		return nil
	})

	for _, name := range s.Masters {
		s.told(name, "cert renew-ca")
	}
	s.says("w1", "get", "nodes", "--request-timeout=10s")
	s.ok(s.Join(ctx, s.Workers...))
	s.ok(s.Bootstrap(ctx, s.Masters...))
	s.t.Log("the nodes have joined again")
}
