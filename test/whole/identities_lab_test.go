//go:build lab

package whole

import (
	"fmt"
	"strings"
)

// tryIdentities has the rows of package identities that need real nodes. It stops the agents, which would undo its mutants.
func tryIdentities(s site) {
	s.step("metrics-server is verified", metricsServerIsVerified)
	s.step("a deleted or revoked node has no tunnel", onlyMembersHaveTunnels)
}

// metricsServerIsVerified lets the API server expect another CA. To it, metrics-server is then what a node that answers
// in its place would be.
func metricsServerIsVerified(s site) {
	const service = "apiservice/v1beta1.metrics.k8s.io"
	works := func() { s.says("w1", "top", "node", "w1") }
	hasOwnCA := func() {
		s.says("<>"+s.sh("m1", "base64 -w0 /etc/kubernetes/pki/ca.crt"), "get", service, "-o", "jsonpath=<{.spec.insecureSkipTLSVerify}>{.spec.caBundle}")
	}
	hasOwnCA()
	works()

	s.on(s.Masters, "systemctl stop hactl-agent")
	s.kubectl("patch", service, "--type=merge", "-p", fmt.Sprintf(`{"spec": {"caBundle": %q}}`, s.sh("m1", "base64 -w0 /etc/kubernetes/pki/front-proxy-ca.crt")))
	s.until("the API server to refuse the certificate", func() error {
		_, err := s.Kubectl(s.t.Context(), "top", "node", "w1")
		if err == nil {
			return fmt.Errorf("kubectl top works with %s", s.kubectl("get", service, "-o", "jsonpath={.spec}"))
		}
		return nil
	})
	s.kubectl("patch", service, "--type=merge", "-p", `{"spec": {"caBundle": null, "insecureSkipTLSVerify": true}}`) // the mutant
	works()

	old := s.kubectl("get", "-n", "kube-system", "secret", "metrics-server-certificate", "-o", `jsonpath={.data.tls\.crt}`)
	s.kubectl("delete", "-n", "kube-system", "secret", "metrics-server-certificate")
	s.on(s.Masters, "systemctl start hactl-agent")
	s.until("a new certificate", func() error {
		now, err := s.Kubectl(s.t.Context(), "get", "-n", "kube-system", "secret", "metrics-server-certificate", "-o", `jsonpath={.data.tls\.crt}`)
		if now = strings.TrimSpace(now); err == nil && (now == "" || now == old) {
			err = fmt.Errorf("it is %.20q", now)
		}
		return err
	})
	s.on(s.Masters, "systemctl restart hactl-agent") // instead of a wait for the applier's next pass
	hasOwnCA()
	works()
}

func onlyMembersHaveTunnels(s site) {
	e := extensions{site: s}
	e.keep(2, "m1")
	s.kubectl("delete", "node", "w2")
	e.keep(1, "m1")
	s.sh("w2", "systemctl restart kubelet") // it registers again
	e.keep(2, "m1")

	s.hactl("m1", "cert", "revoke-node", "w2", "--yes")
	e.keep(1, "m1")
	s.sh("m1", "systemctl stop hactl-agent; rm /etc/hactl/tunnel-nodes") // the mutant
	e.keep(2, "m1")
	s.sh("m1", "systemctl start hactl-agent")
	e.keep(1, "m1")
	s.says("w1", "top", "node", "w1")
}
