package serving

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/test/must"
)

const ownID = "X509SHA256=00ff"

var key = func() *ecdsa.PrivateKey {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	return k
}()

func signed(t *testing.T, template x509.CertificateRequest) []byte {
	t.Helper()
	der := must.Get(x509.CreateCertificateRequest(rand.Reader, &template, key))(t)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
}

// apiServer has the names that pki puts into the API servers' certificates for masters m1 and m2.
func apiServer(t *testing.T) *x509.Certificate {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour),
		DNSNames:    []string{"kubernetes", "kubernetes.default.svc", "localhost", "m1", "m2", "k8s.example.com"},
		IPAddresses: []net.IP{net.ParseIP("127.0.0.1"), net.ParseIP("10.96.0.1"), net.ParseIP("10.0.0.1"), net.ParseIP("10.0.0.2")},
	}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)
	return must.Get(x509.ParseCertificate(der))(t)
}

func node(name string, addresses ...string) Node {
	var n Node
	n.Name = name
	n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: "Hostname", Address: name})
	for _, a := range addresses {
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: "InternalIP", Address: a})
	}
	return n.trimmed()
}

// vault is a service with an address from an additional range.
func vault() (s Service) {
	s.Namespace, s.Name, s.Spec.ClusterIPs = "prod", "vault", []string{"10.112.0.7"}
	return s.trimmed()
}

// question is a request that is being prepared, and the facts to check it against.
type question struct {
	r   Request
	csr x509.CertificateRequest
	f   Facts
}

// asks returns a valid request from a node, checked on master m1.
func asks(t *testing.T, name string, addresses ...string) *question {
	q := &question{f: Facts{
		Nodes:     []Node{node("m1", "10.0.0.1"), node("m2", "10.0.0.2"), node("w1", "10.0.0.11"), node("w2", "10.0.0.12", "fd00::12")},
		APIServer: apiServer(t), Services: ranges("fd00:10:96::/112", "10.96.0.0/16"),
		Pods: ranges("fd00:10:244::/56", "10.244.0.0/16"), Namespaces: []string{"default", "prod"}, AllServices: []Service{vault()},
		Own: []string{ownID}, Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("10.0.0.1")},
	}}
	q.r.Spec.SignerName, q.r.Spec.Usages = signer, []certificatesv1.KeyUsage{"digital signature", "server auth"}
	q.r.Spec.Username, q.r.Spec.Groups = userPrefix+name, []string{nodesGroup, "system:authenticated"}
	q.r.Spec.Extra = map[string]certificatesv1.ExtraValue{credentialID: {"X509SHA256=other"}}
	q.csr.Subject = pkix.Name{CommonName: userPrefix + name, Organization: []string{nodesGroup}}
	q.csr.DNSNames = []string{name}
	for _, a := range addresses {
		q.csr.IPAddresses = append(q.csr.IPAddresses, net.ParseIP(a))
	}
	return q
}

// cases are requests, with a part of the reason why each is left to a person; "": it is approved.
var cases = []struct {
	name string
	ask  func(*testing.T) *question
	why  string
}{
	{"a worker's", func(t *testing.T) *question { return asks(t, "w1", "10.0.0.11") }, ""},
	{"one with two addresses", func(t *testing.T) *question { return asks(t, "w2", "10.0.0.12", "fd00::12") }, ""},
	{"one with an RSA key", but("w1", func(q *question) { q.r.Spec.Usages = append(q.r.Spec.Usages, "key encipherment") }), ""},
	{"this master's own kubelet", func(t *testing.T) *question { return own(asks(t, "m1", "10.0.0.1")) }, ""},

	{"another signer", but("w1", func(q *question) { q.r.Spec.SignerName = "kubernetes.io/kube-apiserver-client-kubelet" }), "signer"},
	{"a user with a node's name", but("w1", func(q *question) { q.r.Spec.Groups = q.r.Spec.Groups[1:] }), "not a node"},
	{"a service account", but("w1", func(q *question) { q.r.Spec.Username = "system:serviceaccount:a:b" }), "not a node"},
	{"a client's certificate", but("w1", func(q *question) { q.r.Spec.Usages = []certificatesv1.KeyUsage{"digital signature", "client auth"} }), "used for"},
	{"a client's, too", but("w1", func(q *question) { q.r.Spec.Usages = append(q.r.Spec.Usages, "client auth") }), "used for"},
	{"for another node", but("w1", func(q *question) { q.r.Spec.Username = userPrefix + "w2" }), "asks for a certificate of"},
	{"for administrators", but("w1", func(q *question) { q.csr.Subject.Organization = []string{nodesGroup, "system:masters"} }), "asks for a certificate of"},
	{"for a URI", but("w1", func(q *question) { q.csr.URIs = []*url.URL{{Scheme: "spiffe", Host: "a"}} }), "URI"},
	{"for an e-mail address", but("w1", func(q *question) { q.csr.EmailAddresses = []string{"a@b"} }), "e-mail"},
	{"for nothing", but("w1", func(q *question) { q.csr.DNSNames, q.csr.IPAddresses = nil, nil }), "names no host or address"},
	{"a node that is gone", func(t *testing.T) *question { return asks(t, "w9", "10.0.0.19") }, "no node w9"},
	{"another node's name", but("w1", func(q *question) { q.csr.DNSNames = append(q.csr.DNSNames, "w2") }), "not the name"},
	{"a name of the API's", but("w1", func(q *question) { q.csr.DNSNames = []string{"kubernetes"} }), "not the name"},
	{"a node called as the API", joinsAs("kubernetes", "10.0.0.13"), "name of the API servers"},
	{"a node called as a service", joinsAs("vault.prod.svc", "10.0.0.13"), "name of a service"},
	{"the same, in full", joinsAs("vault.prod.svc.cluster.local", "10.0.0.13"), "name of a service"},
	{"service.namespace", joinsAs("vault.prod", "10.0.0.13"), "service prod/vault"},
	{"a service, within its namespace", joinsAs("vault", "10.0.0.13"), "service prod/vault"},
	{"a pod of a service", joinsAs("vault-0.vault.prod", "10.0.0.13"), "service prod/vault"},
	{"the same, within its namespace", joinsAs("vault-0.vault", "10.0.0.13"), "service prod/vault"},
	{"a service that may come", joinsAs("db.prod", "10.0.0.13"), "namespace prod"},
	{"a pod's name", joinsAs("10-244-1-5.prod.pod.cluster.local", "10.0.0.13"), "namespace prod"},
	{"a machine in a short domain", joinsAs("w3.lan", "10.0.0.13"), ""},
	{"a machine in a long one", joinsAs("vault.prod.example.com", "10.0.0.13"), ""},
	{"a pod's address", joinsAs("w3", "10.244.1.5"), "range of the pods"},
	{"a service's address from another range", joinsAs("w3", "10.112.0.7"), "address of a service"},
	{"an address that is not its own", but("w1", func(q *question) { q.csr.IPAddresses[0] = net.ParseIP("10.0.0.99") }), "not an address of node w1"},
	{"an address that two nodes claim", claims("10.0.0.12", "10.0.0.11"), "also the address of node w2"},
	{"a master's address, claimed while its kubelet is no node", but("w1", func(q *question) {
		q.f.Nodes = []Node{node("w1", "10.0.0.2")}
		q.csr.IPAddresses[0] = net.ParseIP("10.0.0.2")
	}), "address of the API servers"},
	{"a service's address", claims("10.96.0.10"), "address of a service"},
	{"the loopback address", claims("127.0.0.9"), "not a usable unicast address"},
	{"a master's kubelet, on another master", func(t *testing.T) *question { return asks(t, "m2", "10.0.0.2") }, "name of the API servers"},
	{"who says to be this master", func(t *testing.T) *question { return asks(t, "m1", "10.0.0.1") }, "name of the API servers"},
	{"this master's kubelet with another machine's address", func(t *testing.T) *question {
		q := own(asks(t, "m1", "10.0.0.9"))
		q.f.Nodes[0] = node("m1", "10.0.0.1", "10.0.0.9")
		return q
	}, "not an address of this machine"},

	{"a worker in a cloud", inCloud("w1", "w1.cloud.test", nil), ""},
	{"a name in capitals", inCloud("w1", "W1.Cloud.Test", nil), ""},
	{"a master behind NAT", inCloud("m1", "m1.cloud.test", nil), ""},
	{"a name that the node may have written", inCloud("w1", "w1.cloud.test", func(q *question) { q.f.Cloud = nil }), "not the name"},
	{"a NAT address that the master's node may have written", inCloud("m1", "m1", func(q *question) { q.f.Cloud = nil }), "not an address of this machine"},
	{"another instance's name", inCloud("w1", "db.cloud.test", otherInstance), "not the name"},
	{"another instance's address, for a master", inCloud("m1", "m1", otherInstance), "not an address of this machine"},
	{"a name of a node that the file does not list", inCloud("w1", "w1.cloud.test", func(q *question) { delete(q.f.Cloud, "w1") }), "not the name"},
	{"a name that the cloud has not given", inCloud("w1", "w1.cloud.test", func(q *question) { q.csr.DNSNames[1] = "db.cloud.test" }), "not the name"},
	{"a name as an InternalIP", inCloud("w1", "db.cloud.test", func(q *question) { q.f.Nodes[2].Status.Addresses[3].Type = "InternalIP" }), "not the name"},
	{"a master's InternalIP from its kubelet", inCloud("m1", "m1", func(q *question) { q.f.Nodes[0].Status.Addresses[2].Type = "InternalIP" }), "of this machine"},
	{"a wildcard from the cloud", inCloud("w1", "*.cloud.test", nil), "not the name"},
	{"another node's name from the cloud", inCloud("w1", "W2", nil), "name of another node"},
	{"the API's name from the cloud", inCloud("w1", "k8s.example.com", nil), "name of the API servers"},
	{"a service's name from the cloud", inCloud("w1", "Vault.prod", nil), "service prod/vault"},
}

// inCloud is the request of m1's own kubelet or of w1, to which a cloud has given a name and an address behind NAT.
func inCloud(name, dns string, change func(*question)) func(*testing.T) *question {
	return func(t *testing.T) *question {
		q, i := asks(t, name, "10.0.0.11", "203.0.113.1"), 2
		if name == "m1" {
			q, i = own(asks(t, name, "10.0.0.1", "203.0.113.1")), 0
		}
		q.f.Cloud = map[string]netip.Addr{"m1": netip.MustParseAddr("10.0.0.1"), "w1": netip.MustParseAddr("10.0.0.11")}
		status := &q.f.Nodes[i].Status
		status.Addresses = append(status.Addresses,
			corev1.NodeAddress{Type: "ExternalIP", Address: "203.0.113.1"}, corev1.NodeAddress{Type: "InternalDNS", Address: dns})
		q.csr.DNSNames = append(q.csr.DNSNames, dns)
		if change != nil {
			change(q)
		}
		return q
	}
}

// otherInstance makes the node's addresses those of an instance that is not the machine in cluster.yaml.
func otherInstance(q *question) { q.f.Cloud[q.csr.DNSNames[0]] = netip.MustParseAddr("10.0.0.99") }

func but(name string, change func(*question)) func(*testing.T) *question {
	return func(t *testing.T) *question {
		q := asks(t, name, "10.0.0.11")
		change(q)
		return q
	}
}

// claims is the request of w1 for an address that its Node reports, after the others.
func claims(address string, others ...string) func(*testing.T) *question {
	return but("w1", func(q *question) {
		q.f.Nodes[2] = node("w1", append(others, address)...)
		q.csr.IPAddresses[0] = net.ParseIP(address)
	})
}

// joinsAs is the request of a machine that has chosen its name and address.
func joinsAs(name, address string) func(*testing.T) *question {
	return func(t *testing.T) *question {
		q := asks(t, name, address)
		q.f.Nodes = append(q.f.Nodes, node(name, address))
		return q
	}
}

func own(q *question) *question {
	q.r.Spec.Extra[credentialID] = []string{ownID}
	return q
}

func TestJudge(t *testing.T) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			q := c.ask(t)
			q.r.Spec.Request = signed(t, q.csr)
			err := Judge(q.r, q.f)
			if c.why == "" && err != nil || c.why != "" && (err == nil || !strings.Contains(err.Error(), c.why)) {
				t.Errorf("%v, want %q", err, c.why)
			}
		})
	}
}

func TestJudgeWantsOneRequestWithItsSignature(t *testing.T) {
	q := asks(t, "w1", "10.0.0.11")
	good := signed(t, q.csr)
	block, _ := pem.Decode(good)
	block.Bytes[len(block.Bytes)-1] ^= 1
	for name, text := range map[string][]byte{
		"none": nil, "two": append(append([]byte{}, good...), good...),
		"a certificate":    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: q.f.APIServer.Raw}),
		"a forged request": pem.EncodeToMemory(block),
	} {
		q.r.Spec.Request = text
		if Judge(q.r, q.f) == nil {
			t.Errorf("%s was approved", name)
		}
	}
}

// Each mutant is Judge without one of its rules, and at least one case must detect it.
func TestJudgeMutants(t *testing.T) {
	for name, blind := range map[string]func(*question){
		"any signer will do":               func(q *question) { q.r.Spec.SignerName = signer },
		"anybody is a node":                func(q *question) { q.r.Spec.Groups = []string{nodesGroup} },
		"any usage will do":                func(q *question) { q.r.Spec.Usages = []certificatesv1.KeyUsage{"digital signature", "server auth"} },
		"who asks does not matter":         func(q *question) { q.r.Spec.Username = q.csr.Subject.CommonName },
		"the organization does not matter": func(q *question) { q.csr.Subject.Organization = []string{nodesGroup} },
		"the API servers have no names":    func(q *question) { q.f.APIServer = &x509.Certificate{} },
		"pods have no addresses":           func(q *question) { q.f.Pods = nil },
		"there are no services":            func(q *question) { q.f.AllServices = nil },
		"there are no namespaces":          func(q *question) { q.f.Namespaces = nil },
		"services have no addresses":       func(q *question) { q.f.Services = ranges("192.0.2.0/24") },
		"any kubelet is this master's":     func(q *question) { q.f.Own = append(q.f.Own, q.r.Spec.Extra[credentialID]...) },
		"a name below svc is a machine's": func(q *question) {
			rename := strings.NewReplacer(".svc", ".lan").Replace
			q.r.Spec.Username, q.csr.Subject.CommonName = rename(q.r.Spec.Username), rename(q.csr.Subject.CommonName)
			for i, name := range q.csr.DNSNames {
				q.csr.DNSNames[i] = rename(name)
			}
			for i, n := range q.f.Nodes {
				q.f.Nodes[i].Name = rename(n.Name)
			}
		},
		"services only have addresses in the configured range": func(q *question) { q.f.AllServices[0].Spec.ClusterIPs = nil },
		"this machine has every address": func(q *question) {
			for _, ip := range q.csr.IPAddresses {
				a, _ := netip.AddrFromSlice(ip)
				q.f.Addresses = append(q.f.Addresses, a.Unmap())
			}
		},
		"a node is what it says": func(q *question) {
			for _, n := range q.f.Nodes {
				if userPrefix+n.Name == q.r.Spec.Username {
					q.f.Nodes = []Node{n}
				}
			}
		},
		"every address is the node's": func(q *question) {
			for i, n := range q.f.Nodes {
				for _, ip := range q.csr.IPAddresses {
					if userPrefix+n.Name == q.r.Spec.Username {
						q.f.Nodes[i] = node(n.Name, ip.String())
					}
				}
			}
		},
	} {
		noticed := false
		for _, c := range cases {
			q := c.ask(t)
			blind(q)
			q.r.Spec.Request = signed(t, q.csr)
			noticed = noticed || (Judge(q.r, q.f) == nil) != (c.why == "")
		}
		if !noticed {
			t.Errorf("nobody notices that %s", name)
		}
	}
}

func ranges(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}
