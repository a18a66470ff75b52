//go:build e2e

package e2e

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// ask runs kubectl with a kubeconfig of the cluster's folder.
func (c *cluster) ask(t *testing.T, kubeconfig, stdin string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.kubectl, append([]string{"--kubeconfig", filepath.Join(c.Dir, kubeconfig), "--request-timeout=20s"}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (c *cluster) answer(t *testing.T, kubeconfig string, args ...string) string {
	t.Helper()
	return must.Get(c.ask(t, kubeconfig, "", args...))(t)
}

// awaitAnswer repeats a command of kubectl until it succeeds.
func (c *cluster) awaitAnswer(t *testing.T, what string, timeout time.Duration, kubeconfig string, args ...string) {
	t.Helper()
	testwait.For(t, what, timeout, func() error {
		_, err := c.ask(t, kubeconfig, "", args...)
		return err
	})
}

const (
	admin      = "kubeconfig"
	superAdmin = "m1/etc/kubernetes/super-admin.conf"
)

// rights checks who has which rights in a running cluster, and that hactl restores them.
func (c *cluster) rights(t *testing.T) {
	t.Run("the administrator's come from a binding", func(t *testing.T) {
		groups := c.answer(t, admin, "auth", "whoami", "-o=jsonpath={.status.userInfo.groups}")
		if !strings.Contains(groups, "kubeadm:cluster-admins") || strings.Contains(groups, "system:masters") {
			t.Errorf("groups of admin.conf: %s", groups)
		}
		if groups := c.answer(t, superAdmin, "auth", "whoami", "-o=jsonpath={.status.userInfo.groups}"); !strings.Contains(groups, "system:masters") {
			t.Errorf("groups of super-admin.conf: %s", groups)
		}
	})
	t.Run("an API server may talk to kubelets, the agent read metrics by its certificate, and no more", func(t *testing.T) {
		for _, m := range c.masters(t) {
			if cert := c.certificate(t, m, "apiserver-kubelet-client"); cert.Subject.String() != "CN=kube-apiserver-kubelet-client" {
				t.Errorf("%s: its certificate is made out to %s", m, cert.Subject)
			}
		}
		for what, want := range map[string]string{"create nodes --subresource=proxy": "yes", "get /metrics": "yes", "get secrets": "no"} {
			args := append([]string{"auth", "can-i", "--as=kube-apiserver-kubelet-client"}, strings.Fields(what)...)
			if got, _ := c.ask(t, admin, "", args...); got != want { // the exit code is 1 if the answer is no
				t.Errorf("may it %s? %s, want %s", what, got, want)
			}
		}
	})
	t.Run("nodes get certificates, and new ones", func(t *testing.T) {
		joining := []string{"--as=system:bootstrap:abcdef", "--as-group=system:bootstrappers", "--as-group=system:bootstrappers:kubeadm:default-node-token"}
		c.nodeAsks(t, "first", joining)
		c.nodeAsks(t, "renewed", []string{"--as=system:node:n1", "--as-group=system:nodes"})
	})
	t.Run("tokens for one node", c.oneNodeTokens)
	t.Run("whoever reads a Secret is in the log, and its content is not", c.secretsAreLogged)
	t.Run("what is taken away comes back", func(t *testing.T) {
		const kept, renewal = "kubeadm:kubelet-bootstrap", "kubeadm:node-autoapprove-certificate-rotation"
		c.answer(t, admin, "annotate", "clusterrolebinding", kept, "rbac.authorization.kubernetes.io/autoupdate=false")
		c.answer(t, admin, "patch", "clusterrolebinding", kept, "--type=merge", "-p", `{"subjects": null}`)
		c.answer(t, superAdmin, "delete", "clusterrolebinding", "kubeadm:cluster-admins", "kubeadm:apiserver-kubelet-client", renewal)
		// An agent checks this when it starts, and every few minutes.
		c.must(t, "dev", "kill", "m2", "agent")
		c.awaitAnswer(t, "the bindings", time.Minute, admin, "get", "clusterrolebinding", "kubeadm:apiserver-kubelet-client", renewal)
		if got := c.answer(t, admin, "get", "clusterrolebinding", kept, "-o=jsonpath={.subjects}"); got != "" {
			t.Errorf("%s, which is the administrator's, has subjects again: %s", kept, got)
		}
	})
}

// nodeAsks sends a signing request like a kubelet, and waits for the certificate.
func (c *cluster) nodeAsks(t *testing.T, name string, as []string) {
	t.Helper()
	request := base64.StdEncoding.EncodeToString(nodeRequest(t, "n1", x509.CertificateRequest{}))
	text := fmt.Sprintf(`{"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": %q},
		"spec": {"request": %q, "signerName": "kubernetes.io/kube-apiserver-client-kubelet", "usages": ["digital signature", "client auth"]}}`, name, request)
	must.Get(c.ask(t, superAdmin, text, append([]string{"create", "--validate=false", "-f", "-"}, as...)...))(t)
	testwait.For(t, "the "+name+" certificate of a node", time.Minute, func() error {
		out, err := c.ask(t, admin, "", "get", "csr", name, "-o=jsonpath={.status.certificate}")
		if err == nil && out == "" {
			err = errors.New("not yet")
		}
		return err
	})
}

// secretsAreLogged reads a Secret with the controller manager's kubeconfig, like somebody who has
// stolen it, and looks for that in the audit log.
func (c *cluster) secretsAreLogged(t *testing.T) {
	const marker = "bWFya2VyLW9mLXRoZS1hdWRpdA==" // in the API's notation
	c.answer(t, admin, "create", "secret", "generic", "audited", "--from-literal=password=marker-of-the-audit")
	if got := c.answer(t, "m1/etc/kubernetes/controller-manager.conf", "get", "secret", "audited", "-o=jsonpath={.data.password}"); got != marker {
		t.Fatalf("read %q", got)
	}
	testwait.For(t, "the entry of who read the Secret", time.Minute, func() error {
		logs, err := filepath.Glob(filepath.Join(c.Dir, "m*/var/log/hactl/audit.log"))
		if err != nil || len(logs) != len(c.masters(t)) {
			t.Fatalf("%v, %v", logs, err)
		}
		seen := false
		for _, log := range logs {
			text, err := os.ReadFile(log)
			if err != nil {
				return err
			}
			if strings.Contains(string(text), marker) {
				t.Errorf("%s has the Secret's content", log)
			}
			for line := range strings.Lines(string(text)) {
				seen = seen || strings.Contains(line, `"username":"system:kube-controller-manager"`) && strings.Contains(line, "/secrets/audited")
			}
		}
		if !seen {
			return errors.New("not in any log")
		}
		return nil
	})
}
