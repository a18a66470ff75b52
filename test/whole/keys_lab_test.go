//go:build lab

package whole

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/test/must"
)

// underPods does a task of docs/certificates.md, which ends with new pods in kube-system. The users' pods keep running.
func (s site) underPods(task func(site)) {
	s.connect("w1", "m1")
	goOn := outage{site: s}.goOn("^(sleep 3600|httpd -f)", "m1", "w1")
	task(s)
	s.kubectl("delete", "pods", "--all", "--namespace", "kube-system", "--timeout", Patience.String())
	s.await()
	s.connected()
	for _, name := range s.members() {
		s.says(name, "top", "node", name) // from metrics-server, which asks the kubelet
	}
	goOn()
	s.disconnect()
}

func (s site) members() []string { return slices.Concat(s.Masters, s.Workers) }

// opens tries a master's certificates in dir, and the host's kubelet's, at all members' ports. Only the servers' decisions count.
func (s site) opens(host, dir string) (open, closed []string) {
	for _, name := range s.members() {
		certs := map[string]string{"10250/pods": "apiserver-kubelet-client"}
		if slices.Contains(s.Masters, name) {
			certs["2379/version"], certs["6444/apis"], certs["9443/livez"], certs["6443/apis"] = "apiserver-etcd-client", "controller-manager", "hactl/admin", "kubelet"
		}
		for path, cert := range certs {
			door := fmt.Sprintf("https://%s:%s --cert ", s.host(name).Address(), path)
			if cert == "kubelet" {
				door += "/var/lib/kubelet/pki/kubelet-client-current.pem"
			} else {
				door += fmt.Sprintf("%s.crt --key %[1]s.key", cert)
			}
			status := s.sh(host, "cd "+dir+"; curl -ks -m 30 -o /dev/null -w '%{http_code}' "+door+" || true")
			if status == "200" || status == "415" { // etcd wants gRPC
				open = append(open, door)
			} else {
				closed = append(closed, door+": "+status)
			}
		}
	}
	return open, closed
}

func (s site) opensAll(host, dir string) {
	s.t.Helper()
	s.until("the certificates of "+host+" to be accepted everywhere", func() error {
		if _, closed := s.opens(host, dir); len(closed) > 0 {
			return fmt.Errorf("not at %q", closed)
		}
		return nil
	})
}

// theKeysAreStolen gives s1 what a stolen master has: all keys, a kubelet, and the timer that asks for certificates of a new CA.
func theKeysAreStolen(s site) {
	s.ok(s.Join(s.t.Context(), "s1"))
	// The rotation waits for that timer, and for an API server that only reads its keys every minute, or when it starts.
	s.on(s.Names(), `mkdir -p /etc/systemd/system/hactl-config.timer.d; cd $_
		printf '[Timer]\nOnUnitInactiveSec=4\nRandomizedDelaySec=0\nAccuracySec=1\n' >often.conf
		systemctl daemon-reload; systemctl restart hactl-config.timer`)
	s.sh("m1", "cp -rL /etc/kubernetes/pki /shared/stolen")
	s.told("m1", "cert revoke-node s1 --yes")
	s.opensAll("s1", "/shared/stolen")

	s.t.Log(s.helped("m1", "cert rotate-all --yes --at-once --timeout 20m", "older encryption file", "systemctl restart kube-apiserver"))
	s.opensAll("m1", "/etc/kubernetes/pki")
	if open, _ := s.opens("s1", "/shared/stolen"); len(open) > 0 {
		s.t.Errorf("the stolen keys are still accepted at %q", open)
	}
	s.ok(s.PowerOff(s.t.Context(), "s1"))
}

// theCAsExpire leaves the machines as a restart after the expiry would find them, but with their pods running.
func theCAsExpire(s site) {
	const pki = "/etc/kubernetes/pki/"
	ctx, end := s.t.Context(), time.Now().Add(-time.Second)
	for _, name := range []string{"ca", "etcd/ca", "front-proxy-ca"} {
		ca := must.Get(tls.X509KeyPair([]byte(s.sh("m1", "cat "+pki+name+".crt")), []byte(s.sh("m1", "cat "+pki+name+".key"))))(s.t)
		expired := func(cert *x509.Certificate) []byte {
			cert.NotAfter = end
			der := must.Get(x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey))(s.t)
			return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		}
		text := expired(ca.Leaf)
		for _, member := range s.members() {
			h := s.host(member)
			if name == "ca" { // Kubernetes signs nothing for longer than its CA lasts
				s.sh(h.Name(), "systemctl stop kubelet hactl-config.timer hactl-config.service")
				for _, kind := range []string{"client", "server"} {
					file := s.sh(h.Name(), "realpath /var/lib/kubelet/pki/kubelet-"+kind+"-current.pem")
					both := []byte(s.sh(h.Name(), "cat "+file) + "\n")
					pair := must.Get(tls.X509KeyPair(both, both))(s.t)
					_, key := pem.Decode(both)
					s.ok(h.WriteFile(ctx, file, append(expired(pair.Leaf), key...), 0o600))
				}
			}
			if name == "ca" || slices.Contains(s.Masters, h.Name()) {
				s.ok(h.WriteFile(ctx, pki+name+".crt", text, 0o644))
			}
		}
	}
	// An API server that is still ending would answer after the renewal, or take a minute if its etcd has gone first.
	s.on(s.Masters, "systemctl stop kube-apiserver")
	s.on(s.members(), "systemctl try-restart --no-block 'hactl-*.service' 'podmaster@*'; systemctl start --no-block kubelet hactl-config.timer")
	s.on(s.Masters, "systemctl start --no-block kube-apiserver")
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
