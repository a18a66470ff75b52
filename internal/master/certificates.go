package master

import (
	"crypto/tls"
	"errors"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/mesh/clusterid"
	"github.com/hactl/hactl/internal/pki"
)

// Leaves returns the names and addresses for the master's certificates.
func (h *Host) Leaves() (pki.Leaves, error) {
	serviceIP, err := h.config.Kubernetes.ServiceIP()
	if err != nil {
		return pki.Leaves{}, err
	}
	leaves := pki.Leaves{
		Self:      pki.Master{Name: h.self.Name, Address: h.self.Address},
		ServiceIP: serviceIP.String(),
		SANs:      h.config.FrontDoor.Names(),
	}
	if domain := h.config.Kubernetes.ClusterDomain; domain != config.DefaultClusterDomain {
		// The name in cluster.local stays: it is the issuer of service account tokens.
		leaves.SANs = append(slices.Clone(leaves.SANs), "kubernetes.default.svc."+domain)
	}
	if g, err := etcddata.ReadGeneration(h.layout.State()); err == nil && g.Labelled {
		leaves.SANs = append(slices.Clone(leaves.SANs), clusterid.Label(g.ClusterID))
	}
	for _, m := range h.config.Masters {
		leaves.Masters = append(leaves.Masters, pki.Master{Name: m.Name, Address: m.Address})
	}
	return leaves, nil
}

// AddressChanged reports whether the configuration on disk now has another address for this master. A
// program that still uses the old one must not issue certificates for it again.
func (h *Host) AddressChanged() bool {
	now, err := config.Load(h.layout)
	if err != nil {
		return false // half written, or invalid
	}
	m, ok := now.MasterByName(h.self.Name)
	return ok && m.Address != h.self.Address
}

// EnsureCertificates keeps the master's valid certificates and kubeconfigs, and reissues those
// that are missing, expire soon or differ from the configuration. The CAs must exist. It does as
// much as possible, and returns the changes even with an error. A dry run only returns what it
// would change.
func (h *Host) EnsureCertificates(dryRun bool) ([]pki.Change, error) {
	return h.ensure(dryRun, false)
}

// ServeWithNewCA is EnsureCertificates for the time when all clients trust the API's new CA: the API
// server gets a certificate of that CA, too.
func (h *Host) ServeWithNewCA() ([]pki.Change, error) { return h.ensure(false, true) }

func (h *Host) ensure(dryRun, learned bool) ([]pki.Change, error) {
	if !dryRun {
		if err := completeReplacements(h.layout); err != nil {
			return nil, err
		}
	}
	store, err := h.store(dryRun)
	if err != nil {
		return nil, err
	}
	leaves, err := h.Leaves()
	if err != nil {
		return nil, err
	}
	leaves.Learned = learned
	changes, err := store.EnsureLeaves(leaves)
	// The master's own programs use its own balancer: that is one hop less, and the loss of
	// another master's balancer does not affect them.
	more, kerr := store.EnsureKubeconfigs(h.layout.Kubernetes(), "https://"+h.config.BalancerAddress(h.self))
	return append(changes, more...), errors.Join(err, kerr)
}

func (h *Host) store(dryRun bool) (*pki.Store, error) {
	return pki.New(pki.Config{Dir: h.layout.PKI(), Cluster: h.config.Name, Bound: h.Bound(), RBAC: h.RBAC(), DryRun: dryRun})
}

// RenewCommand is EnsureCertificates as a command. It runs before the first of the master's
// programs starts, so that a machine that was off while its certificates expired starts with new
// ones, without waiting for another master.
func (h *Host) RenewCommand() []string {
	return append([]string{h.programs.Hactl, "cert", "renew", "--due", "--name", h.self.Name}, h.layout.RootArgs()...)
}

// EtcdTLS returns the TLS configuration with which commands on a master connect to etcd.
func EtcdTLS(l layout.Layout) (*tls.Config, error) {
	files := etcdconf.ClientFiles(l)
	conf, err := pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "read the certificate for etcd: %w", err).WithHint("is this a master? hactl cert ls")
	}
	return conf, nil
}
