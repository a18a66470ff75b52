package serving

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
)

// signer is Kubernetes' signer for these certificates.
const signer = certificatesv1.KubeletServingSignerName

const (
	userPrefix = "system:node:"
	nodesGroup = "system:nodes"
	// credentialID is where an API server records which certificate came with a request.
	credentialID = "authentication.kubernetes.io/credential-id"
)

// Request is a CertificateSigningRequest. The API server sets all fields of Spec that matter here,
// except Request, SignerName and Usages.
type Request certificatesv1.CertificateSigningRequest

// waits reports whether nobody has decided yet.
func (r Request) waits() bool { return r.Spec.SignerName == signer && len(r.Status.Conditions) == 0 }

// Node is a node that may ask for a certificate.
type Node corev1.Node

// trimmed returns what Judge needs of the node. The agent holds a list of all.
func (n Node) trimmed() Node {
	return Node{Name: n.Name, Status: corev1.NodeStatus{Addresses: n.Status.Addresses}}
}

// has reports whether ip is one of the node's addresses, according to the node.
func (n Node) has(ip netip.Addr) bool {
	for _, a := range n.Status.Addresses {
		if have, err := netip.ParseAddr(a.Address); err == nil && have.Unmap() == ip {
			return true
		}
	}
	return false
}

// Facts are what a request is checked against.
type Facts struct {
	Nodes []Node
	// APIServer is the certificate with all names and addresses that clients use for API servers.
	APIServer *x509.Certificate
	Services  []netip.Prefix // the service ranges
	Pods      []netip.Prefix // the pod ranges
	// AllServices and Namespaces have names that pods resolve.
	AllServices []Service
	Namespaces  []string
	// Own are the credentials of this machine's kubelet, as API servers write them, and Addresses
	// are this machine's addresses.
	Own       []string
	Addresses []netip.Addr
	// Cloud has the machines' addresses in cluster.yaml, by node. It is nil unless protect.SetAddresses has taken effect.
	Cloud map[string]netip.Addr
}

// Judge returns nil if r may be approved, and otherwise why a person should look at it.
func Judge(r Request, f Facts) error {
	name, isNode := strings.CutPrefix(r.Spec.Username, userPrefix)
	switch {
	case r.Spec.SignerName != signer:
		return fmt.Errorf("it is for the signer %q", r.Spec.SignerName)
	case !isNode || !slices.Contains(r.Spec.Groups, nodesGroup):
		return fmt.Errorf("the requester %s is not a node", r.Spec.Username)
	}
	if err := checkUsages(r.Spec.Usages); err != nil {
		return err
	}
	csr, err := parse(r.Spec.Request)
	if err != nil {
		return err
	}
	switch {
	case csr.Subject.CommonName != r.Spec.Username || !slices.Equal(csr.Subject.Organization, []string{nodesGroup}):
		return fmt.Errorf("node %s asks for a certificate of %s", name, csr.Subject)
	case len(csr.EmailAddresses)+len(csr.URIs) > 0:
		return errors.New("a kubelet has no e-mail address and no URI")
	case len(csr.DNSNames)+len(csr.IPAddresses) == 0:
		return errors.New("it names no host or address")
	}
	i := slices.IndexFunc(f.Nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return fmt.Errorf("there is no node %s", name)
	}
	own := slices.ContainsFunc(r.Spec.Extra[credentialID], func(id string) bool { return slices.Contains(f.Own, id) })
	for _, dns := range csr.DNSNames {
		if err := f.checkName(dns, f.Nodes[i], own); err != nil {
			return err
		}
	}
	for _, ip := range csr.IPAddresses {
		if err := f.checkAddress(ip, i, own); err != nil {
			return err
		}
	}
	return nil
}

// checkUsages only accepts the usages that the signer expects: those of a server.
func checkUsages(usages []certificatesv1.KeyUsage) error {
	var asked []string
	for _, u := range usages {
		asked = append(asked, string(u))
	}
	have := slices.Compact(slices.Sorted(slices.Values(asked)))
	rsa := []string{"digital signature", "key encipherment", "server auth"}
	if slices.Equal(have, rsa) || slices.Equal(have, []string{rsa[0], rsa[2]}) {
		return nil
	}
	return fmt.Errorf("it is to be used for %s", strings.Join(asked, ", "))
}

func parse(text []byte) (*x509.CertificateRequest, error) {
	block, rest := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE REQUEST" || len(rest) > 0 {
		return nil, errors.New("it is not a single request in PEM")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	return csr, csr.CheckSignature()
}

func (f Facts) checkName(dns string, node Node, own bool) error {
	isFurther := dns != node.Name
	dns = strings.ToLower(dns)
	switch {
	case isFurther && !f.namedByCloud(node, dns):
		return fmt.Errorf("%q is not the name of node %s", dns, node.Name)
	case isFurther && slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.Name != node.Name && n.isCalled(dns) }):
		return fmt.Errorf("%s is also a name of another node", dns)
	case strings.Contains(dns+".", ".svc."): // machines choose their names when they join
		return fmt.Errorf("%s is the name of a service", dns)
	case !own && f.APIServer.VerifyHostname(dns) == nil:
		return fmt.Errorf("%s is also a name of the API servers", dns)
	case !own:
		return f.checkShortName(dns)
	}
	return nil
}

// checkAddress checks an address that the i-th node requests. Nodes report their own addresses,
// so that is not enough for an address that also belongs to somebody else.
func (f Facts) checkAddress(raw net.IP, i int, own bool) error {
	ip, ok := netip.AddrFromSlice(raw)
	ip = ip.Unmap()
	node := f.Nodes[i].Name
	switch {
	case !ok || !ip.IsGlobalUnicast():
		return fmt.Errorf("%v is not a usable unicast address", raw)
	case !f.Nodes[i].has(ip):
		return fmt.Errorf("%v is not an address of node %s", ip, node)
	case within(f.Services, ip) || slices.ContainsFunc(f.AllServices, func(s Service) bool { return s.has(ip) }):
		return fmt.Errorf("%v is the address of a service", ip)
	case !own && within(f.Pods, ip):
		return fmt.Errorf("%v is in the range of the pods", ip)
	case own && !slices.Contains(f.Addresses, ip) && !f.isBehindNAT(f.Nodes[i]):
		return fmt.Errorf("%v is not an address of this machine", ip)
	case !own && f.APIServer.VerifyHostname(ip.String()) == nil:
		return fmt.Errorf("%v is also an address of the API servers", ip)
	}
	for j, other := range f.Nodes {
		if j != i && other.has(ip) {
			return fmt.Errorf("%v is also the address of node %s", ip, other.Name)
		}
	}
	return nil
}

func within(ranges []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
}
