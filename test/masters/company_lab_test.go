//go:build lab

package masters

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// signRequests does what docs/certificates.md tells the owner of a CA.
const signRequests = `cd /etc/kubernetes/pki/requests && for r in *.csr; do
openssl x509 -req -in $r -CA /root/company/ca.crt -CAkey /root/company/ca.key -days 365 -copy_extensions copyall -out ${r%.csr}.crt || exit; done`

// A cluster is created with a company's CA, whose key hactl never sees. When a certificate has to be
// signed again, the status says so until somebody does it.
func TestACompanyKeepsTheKeyOfItsCA(t *testing.T) {
	m := up(t, 3)
	m.alpha = true // nodes would need a signer of the company's
	m.configure(t, three...)
	ca := companyCA(t)
	must.Do(t, m.Each(three, func(h *hosts.Host) error { return h.CopyTo(t.Context(), ca, "/root/company") }))
	m.shell(t, "m1", "install -D -m 0644 /root/company/ca.crt /etc/kubernetes/pki/ca.crt")
	together(three, func(_ int, n string) {
		o := m.run(t.Context(), n, "bootstrap")
		if o.code != exitcode.Refused || !strings.Contains(o.stderr, "waits to be signed") {
			t.Errorf("no request: %v", o)
			return
		}
		if o := m.command(t.Context(), n, "bash", "-c", signRequests); o.code != 0 {
			t.Error(o)
			return
		}
		m.run(t.Context(), n, "bootstrap").check(t)
	})
	if t.Failed() {
		t.FailNow()
	}
	m.healthy(t, three...)
	m.frontDoors(t, three...)

	m.configureAt(t, nil, "frontDoor: {sans: [k8s.example.com]}\n", three...)
	for _, n := range three {
		testwait.For(t, "the status to name the request of "+n, patience, func() error {
			return m.run(t.Context(), "m1", "status").shows("on " + n + ": certificates that are due cannot be issued: /etc/kubernetes/pki/requests/apiserver.csr waits to be signed")
		})
		m.shell(t, n, signRequests)
	}
	for _, n := range three { // the agent looks once a minute
		testwait.For(t, "the new certificate of "+n, patience, func() error {
			cert := m.certificates(t, n, "/etc/kubernetes/pki/apiserver.crt")[0]
			if cert.Issuer.CommonName != "Company Kubernetes" {
				t.Fatalf("%s: signed by %v", n, cert.Issuer)
			}
			return cert.VerifyHostname("k8s.example.com")
		})
	}
	m.healthy(t, three...)
}
