package master

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// Certificates lose the organization system:masters only after an API server has confirmed that
// the bindings work, and get it back if RBAC is switched off. A new certificate for kubelets never has
// it, so that it need not change under a running API server.
func TestCertificatesWaitForTheBindings(t *testing.T) {
	h := testHost(t)
	must.Get(EnsureSecrets(h.layout, h.config))(t)
	const admin, both = "admin.conf", "admin.conf apiserver-kubelet-client.crt"
	masters := func() string {
		t.Helper()
		must.Get(h.EnsureCertificates(false))(t)
		store := must.Get(pki.New(pki.Config{Dir: h.layout.PKI()}))(t)
		certs := must.Get(store.Certs(h.layout.Kubeconfig("admin")))(t)
		var in []string
		for _, c := range certs {
			if f := filepath.Base(c.File); (f == "admin.conf" || f == "apiserver-kubelet-client.crt") && strings.Contains(c.Subject, "system:masters") {
				in = append(in, f)
			}
		}
		slices.Sort(in)
		return strings.Join(in, " ")
	}
	if got := masters(); got != admin {
		t.Errorf("on a new master, %q are in system:masters", got)
	}
	none, cancel := context.WithCancel(t.Context())
	cancel() // no API server is asked
	if _, err := h.Bind(none); err == nil || h.Bound() || masters() != admin {
		t.Errorf("nobody has said that the bindings count: %v", err)
	}
	must.Do(t, recordBound(h.layout))
	if masters() != "" {
		t.Error("the bindings count, and the certificates are in system:masters")
	}
	h.config.APIServer.AuthorizationModes = []string{"Node", "ABAC"}
	if changes, err := h.Bind(none); err != nil || changes != nil || masters() != both {
		t.Errorf("without RBAC: %v, %v", changes, err)
	}
	// As after an upgrade from a release without the bindings: what works must go on working.
	h.config.APIServer.AuthorizationModes = []string{"Node", "RBAC"}
	must.Do(t, os.Remove(h.layout.BoundFile()))
	if got := masters(); got != both {
		t.Errorf("before the bindings count, only %q are still in system:masters", got)
	}
}
