package master

import (
	"context"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/bindings"
)

// Bind creates missing role bindings that nodes, API servers and administrators need, and returns
// what it changed. It needs an API server, and does nothing on clusters without RBAC.
//
// If an administrator has removed hactl's rights to do so, it returns bindings.ErrNoRight, and
// everything keeps working as before. The same goes for a *apiclient.Obstacle, which must not stop a
// start: nobody can remove it from a cluster that is down.
//
// The certificates to which the bindings give rights are taken out of system:masters only after
// the bindings are known to work. So a cluster that is being upgraded master by master, or has no
// API server, keeps using the old certificates.
func (h *Host) Bind(ctx context.Context) ([]string, error) {
	if !h.RBAC() {
		return nil, nil
	}
	changes, err := bindings.Ensure(ctx, h.layout.Kubeconfig("super-admin"))
	if err != nil || h.Bound() {
		return changes, err
	}
	if err := recordBound(h.layout); err != nil {
		return changes, err
	}
	issued, err := h.EnsureCertificates(false)
	for _, c := range issued {
		changes = append(changes, c.File+": "+c.Why)
	}
	return changes, err
}

func recordBound(l layout.Layout) error {
	return atomicfile.Write(l.BoundFile(), []byte("The cluster's bindings counted when this was written.\n"), 0o600)
}

// Bound reports whether this master has seen that RBAC gives rights to certificates outside
// system:masters.
func (h *Host) Bound() bool {
	return ondisk.Exists(h.layout.BoundFile()) && h.RBAC()
}

// RBAC reports whether the API servers authorize by RBAC.
func (h *Host) RBAC() bool { return kube.RBAC(h.config) }
