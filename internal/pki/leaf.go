package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/netip"
)

// OrgMasters is the organization in the certificates for hactl's own connections. Only masters
// have one.
const OrgMasters = "hactl:masters"

// OrgReaders is Kubernetes' group for users who may only read metrics and health. hactl's agents
// accept it for the same purpose.
const OrgReaders = "system:monitoring"

// APIServerName is a name in every API server's certificate. Clients that connect through a
// balancer verify it.
const APIServerName = "kubernetes"

// Master is a master's name and address for certificates.
type Master struct {
	Name    string // DNS label
	Address string // IP address
}

// Leaves has the names and addresses for a master's certificates.
type Leaves struct {
	Self    Master
	Masters []Master // all masters; Self may be omitted
	// ServiceIP is the first address of the service range, at which pods reach the API servers.
	ServiceIP string
	// SANs are further names and addresses of the API server, such as the control-plane endpoint's.
	SANs []string
	// Learned says that every client trusts the current CA. Until then, the API server keeps a
	// certificate of a former one that is still trusted.
	Learned bool
}

// leafAPIServer is the API servers' certificate for their clients.
const leafAPIServer = "apiserver"

// leafNames lists all certificates of a master, by file name without extension.
var leafNames = []string{
	leafAPIServer, "apiserver-kubelet-client", "apiserver-etcd-client", "front-proxy-client",
	"etcd/server", "etcd/peer", "etcd/healthcheck-client", "hactl/agent", "hactl/admin", leafLeases,
	"scheduler", "controller-manager",
}

// leaf describes a certificate as it should be.
type leaf struct {
	name    string // file name without extension
	ca      string
	subject pkix.Name
	usages  []x509.ExtKeyUsage
	names   []string // DNS names and IP addresses
	rbac    bool     // subject gets its rights from RBAC; see Store.subject
}

var (
	clientOnly = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	serverOnly = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	// etcd's members connect to themselves and each other with their server certificate, and so do
	// hactl's agents.
	serverAndClient = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
)

// specs lists the certificates of one master.
func (l Leaves) specs() ([]leaf, error) {
	var errs []error
	if l.Self.Name == "" {
		errs = append(errs, errors.New("pki: Leaves.Self.Name: missing"))
	}
	for field, a := range map[string]string{"Self.Address": l.Self.Address, "ServiceIP": l.ServiceIP} {
		if _, err := netip.ParseAddr(a); err != nil {
			errs = append(errs, fmt.Errorf("pki: Leaves.%s: %q: not an IP address", field, a))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	local := []string{"localhost", "127.0.0.1", "::1"}
	own := append([]string{l.Self.Name, l.Self.Address}, local...)
	api := append([]string{APIServerName, "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local",
		l.ServiceIP}, own...)
	for _, m := range l.Masters {
		api = append(api, m.Name, m.Address)
	}
	api = append(api, l.SANs...)
	org := func(cn string, o ...string) pkix.Name { return pkix.Name{CommonName: cn, Organization: o} }
	specs := []leaf{
		{leafAPIServer, caKubernetes, org("kube-apiserver"), serverOnly, api, false},
		{"apiserver-kubelet-client", caKubernetes, org(KubeletClient), clientOnly, nil, true},
		{"apiserver-etcd-client", caEtcd, org("kube-apiserver-etcd-client"), clientOnly, nil, false},
		{"front-proxy-client", caFrontProxy, org("front-proxy-client"), clientOnly, nil, false},
		{"etcd/server", caEtcd, org(l.Self.Name), serverAndClient, own, false},
		{"etcd/peer", caEtcd, org(l.Self.Name), serverAndClient, own, false},
		{"etcd/healthcheck-client", caEtcd, org("hactl-etcd-client"), clientOnly, nil, false},
		{"hactl/agent", caEtcd, org(l.Self.Name, OrgMasters), serverAndClient, own, false},
		{"hactl/admin", caEtcd, org("hactl-admin", OrgMasters), clientOnly, nil, false},
		{leafLeases, caEtcd, org("hactl-etcd-client", "hactl:leases"), clientOnly, nil, false},
	}
	for _, u := range users {
		if u.program {
			specs = append(specs, u.leaf(u.file))
		}
	}
	return specs, nil
}
