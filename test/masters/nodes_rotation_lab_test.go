//go:build lab

package masters

import (
	"crypto/x509"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/cert"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// companyCA returns a directory with ca.crt and ca.key of a company's intermediate CA.
func companyCA(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `
printf 'basicConstraints = critical,CA:TRUE\nkeyUsage = critical,keyCertSign,cRLSign\n' > usages
openssl req -x509 -newkey rsa:2048 -nodes -subj '/CN=Company Root' -days 3650 -keyout root.key -out root.crt
openssl req -newkey rsa:2048 -nodes -subj '/CN=Company Kubernetes' -keyout ca.key -out ca.csr
openssl x509 -req -in ca.csr -CA root.crt -CAkey root.key -days 3650 -extfile usages -out ca.crt`)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cmd.Dir
}

// The Kubernetes CA, at first a company's intermediate one, is replaced while a worker runs, and no
// request of a client fails. Nobody touches the nodes: the worker's pod keeps running, and
// in the end nothing of the old CA is left on them. API servers forward requests to each other before
// and after.
func TestANodeGetsANewCA(t *testing.T) {
	m := nodes.Take(t)
	m.worker(t)
	for _, n := range m.Names() { // systemd has this timer, so it cannot be injected
		m.write(t, n, "/etc/systemd/system/hactl-config.timer.d/soon.conf", "[Timer]\nOnUnitInactiveSec=10s\nAccuracySec=1s\n", 0o644)
		m.shell(t, n, "systemctl daemon-reload")
	}
	m.write(t, "m1", "/etc/hactl/cluster.yaml.d/alone.yaml", "apiServer: {extraArgs: {runtime-config: "+onlyM1+"=true}}\n", 0o644)
	m.must(t, "m1", "bootstrap")
	m.forwarded(t, "m2", "m3")
	m.addonsReady(t)
	process, old := m.pod(t), m.onlyCA(t, "m1", "/etc/kubernetes/pki/ca.crt")

	for _, call := range []struct {
		on   string
		more []string
	}{{"m1", nil}, {"m2", []string{"--at-once"}}} {
		// They have the current admin.conf, as the documentation says. Faster ones would overload two slow cores.
		users := m.clients(t, "m3", 300*time.Millisecond)
		m.must(t, call.on, append([]string{"cert", "rotate-ca", "kubernetes", "--yes"}, call.more...)...)
		users.unharmed(t, "the call on "+call.on)
	}
	m.kubectlOn(t, "m1", "delete", "pods", "--all", "--namespace", "kube-system", "--timeout", patience.String()) // as the documentation says
	m.healthy(t, three...)
	m.addonsReady(t)
	m.podAnswers(t, "m3")
	m.forwarded(t, "m2", "m3")
	if now := m.pod(t); now != process {
		t.Errorf("the pod was started again: process %s, before %s", now, process)
	}
	now := m.onlyCA(t, "m1", "/etc/kubernetes/pki/ca.crt")
	if now.Equal(old) {
		t.Error("it is the old CA")
	}
	// The masters drop the old CA first.
	testwait.For(t, "the node to know the new CA alone", patience, func() error {
		if n := strings.Count(m.shell(t, "w1", "cat /etc/kubernetes/pki/ca.crt").stdout, "BEGIN"); n != 1 {
			return fmt.Errorf("it knows %d", n)
		}
		return nil
	})
	if !m.onlyCA(t, "w1", "/etc/kubernetes/pki/ca.crt").Equal(now) {
		t.Error("the node knows another CA than the masters")
	}
	for _, n := range m.Names() {
		for _, file := range []string{"kubelet-client-current.pem", "kubelet-server-current.pem"} {
			if err := m.certificates(t, n, "/var/lib/kubelet/pki/"+file)[0].CheckSignatureFrom(now); err != nil {
				t.Errorf("%s of %s: %v", file, n, err)
			}
		}
	}
	later := time.Now()
	testwait.For(t, "the kubelet to renew its lease", patience, func() error { return m.renewed(t, "m2", "w1", later) })
	m.podAnswers(t, "m2")
}

// onlyM1 is an API version that only m1 serves, as if it had another release. Kubernetes 1.40 removes it.
const onlyM1 = "admissionregistration.k8s.io/v1beta1"

// forwarded waits until the other masters' API servers answer a request for it, which they can only
// forward to m1.
func (m *masters) forwarded(t *testing.T, others ...string) {
	t.Helper()
	for _, n := range others {
		h := must.Get(m.Named(n))(t)
		testwait.For(t, n+" to forward a request to m1", patience, func() error {
			return m.admin(t, n, "--server", "https://"+h.Address().String()+":6444", "get", "--raw", "/apis/"+onlyM1+"/mutatingadmissionpolicies").prints("MutatingAdmissionPolicyList")
		})
	}
}

// onlyCA returns the only certificate in a file.
func (m *masters) onlyCA(t *testing.T, host, path string) *x509.Certificate {
	t.Helper()
	all := m.certificates(t, host, path)
	if len(all) != 1 {
		t.Fatalf("%s of %s has %d certificates", path, host, len(all))
	}
	return all[0]
}

// certificates returns those in a file, which may contain a key as well.
func (m *masters) certificates(t *testing.T, host, path string) []*x509.Certificate {
	t.Helper()
	return must.Get(cert.ParseCertsPEM([]byte(m.shell(t, host, "cat "+path).stdout)))(t)
}

// worker makes w1 a node of the cluster, on which a pod answers.
func (m *masters) worker(t *testing.T) {
	t.Helper()
	token := strings.TrimSpace(m.must(t, "m1", "token", "create", "--worker").stdout)
	m.must(t, "w1", "join", "--worker", token, "--label", "disk=ssd", "--ignore-preflight", "Forwarding")
	m.write(t, "m1", "/root/web.yaml", servingPod, 0o600)
	m.kubectlOn(t, "m1", "apply", "-f", "/root/web.yaml")
	m.podAnswers(t, "m1")
}

// pod is the process of w1's pod.
func (m *masters) pod(t *testing.T) string {
	t.Helper()
	return m.shell(t, "w1", "pgrep -f '^/podwork serve'").stdout
}
