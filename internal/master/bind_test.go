package master

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/pki"
)

// Certificates lose the organization system:masters only after an API server has confirmed that
// the bindings work, and get it back if RBAC is switched off. A new certificate for kubelets never has
// it, so that it need not change under a running API server.
func TestCertificatesWaitForTheBindings(t *testing.T) {
	h := testHost(t)
	if _, err := EnsureSecrets(h.layout, h.config); err != nil {
		t.Fatal(err)
	}
	const admin, both = "admin.conf", "admin.conf apiserver-kubelet-client.crt"
	masters := func() string {
		t.Helper()
		if _, err := h.EnsureCertificates(false); err != nil {
			t.Fatal(err)
		}
		store, err := pki.New(pki.Config{Dir: h.layout.PKI()})
		if err != nil {
			t.Fatal(err)
		}
		certs, err := store.Certs(h.layout.Kubeconfig("admin"))
		if err != nil {
			t.Fatal(err)
		}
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
	if err := recordBound(h.layout); err != nil {
		t.Fatal(err)
	}
	if masters() != "" {
		t.Error("the bindings count, and the certificates are in system:masters")
	}
	h.config.APIServer.AuthorizationModes = []string{"Node", "ABAC"}
	if changes, err := h.Bind(none); err != nil || changes != nil || masters() != both {
		t.Errorf("without RBAC: %v, %v", changes, err)
	}
	// As after an upgrade from a release without the bindings: what works must go on working.
	h.config.APIServer.AuthorizationModes = []string{"Node", "RBAC"}
	if err := os.Remove(h.layout.BoundFile()); err != nil {
		t.Fatal(err)
	}
	if got := masters(); got != both {
		t.Errorf("before the bindings count, only %q are still in system:masters", got)
	}
}
