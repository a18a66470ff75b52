package access

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// DashboardUser may only read the page that the masters' agents serve.
const DashboardUser = "dashboard"

// Kubeconfig returns the master's kubeconfig of user. server is the API's URL; empty: the control-plane
// endpoint, or else the master's own load balancer.
func Kubeconfig(l layout.Layout, user, server string, warnings io.Writer) ([]byte, error) {
	return kubeconfig(l, server, warnings, func() (pki.Kubeconfig, error) { return read(l, user) })
}

// PersonKubeconfig is like Kubeconfig, with a new key and certificate for p, of which the master keeps no copy.
func PersonKubeconfig(l layout.Layout, p pki.Person, server string, warnings io.Writer) ([]byte, error) {
	return kubeconfig(l, server, warnings, func() (pki.Kubeconfig, error) {
		k, err := read(l, "admin")
		if err != nil {
			return k, err
		}
		store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: k.Cluster})
		if err != nil {
			return k, err
		}
		pair, err := store.IssuePerson(p)
		k.User, k.Cert, k.Key = p.Name, pair.Cert, pair.Key
		return k, err
	})
}

func read(l layout.Layout, user string) (pki.Kubeconfig, error) {
	k, err := pki.ReadKubeconfig(l.Kubeconfig(user))
	if err != nil {
		return k, fmt.Errorf("read the kubeconfig: %w", err)
	}
	return k, nil
}

// kubeconfig returns the file with the credentials, for server.
func kubeconfig(l layout.Layout, server string, warnings io.Writer, credentials func() (pki.Kubeconfig, error)) ([]byte, error) {
	var alone *config.Cluster // the cluster, if the file is for this master's balancer
	if server == "" {
		switch cluster, err := config.Load(l); {
		case err == nil && cluster.FrontDoor.Endpoint() != "":
			server = "https://" + cluster.EndpointAddress(config.Master{})
		case err == nil:
			alone = cluster
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	k, err := credentials()
	if err != nil {
		return nil, pki.WithHint(err)
	}
	if alone != nil {
		warnOfOneMaster(l, warnings, alone)
	}
	k.Server = cmp.Or(server, k.Server)
	warnIfUnnamed(l, warnings, k)
	return marshal(k)
}

// marshal names the user's entry like the context, USER@CLUSTER. When kubectl merges files, it keeps only the first
// entry of each name, and would send one cluster's certificate to all of them.
func marshal(k pki.Kubeconfig) ([]byte, error) {
	name := k.User + "@" + k.Cluster
	return clientcmd.Write(api.Config{
		Clusters:       map[string]*api.Cluster{k.Cluster: {Server: k.Server, CertificateAuthorityData: k.CA}},
		AuthInfos:      map[string]*api.AuthInfo{name: {ClientCertificateData: k.Cert, ClientKeyData: k.Key}},
		Contexts:       map[string]*api.Context{name: {Cluster: k.Cluster, AuthInfo: name}},
		CurrentContext: name,
	})
}

// warnIfUnnamed warns if the API servers' certificates do not name the host of k's server: clients
// would refuse to connect. This master has one of these certificates.
func warnIfUnnamed(l layout.Layout, warnings io.Writer, k pki.Kubeconfig) {
	u, err := url.Parse(k.Server)
	if err != nil {
		return
	}
	file := filepath.Join(l.PKI(), "apiserver.crt")
	switch err := pki.CheckName(file, u.Hostname()); {
	case err == nil:
	case errors.As(err, new(x509.HostnameError)):
		fmt.Fprintf(warnings, "clients will refuse %s: the API servers' certificates do not name %s\n"+
			"try: add it to frontDoor.sans in cluster.yaml on every master; the agents issue the certificates again\n", k.Server, u.Hostname())
	default:
		fmt.Fprintf(warnings, "whether clients will accept %s is not known: %v\n", k.Server, err)
	}
}

// DashboardKubeconfig returns a file that names each master's agent, with a new certificate.
func DashboardKubeconfig(l layout.Layout) ([]byte, error) {
	cluster, err := config.Load(l)
	if err != nil {
		return nil, err
	}
	cert, key, ca, err := Reader(l, cluster, DashboardUser)
	if err != nil {
		return nil, pki.WithHint(err)
	}
	var all []pki.Kubeconfig
	for _, m := range cluster.Masters {
		all = append(all, pki.Kubeconfig{Cluster: m.Name, User: DashboardUser, Server: "https://" + cluster.AgentAddress(m), CA: ca, Cert: cert, Key: key})
	}
	return pki.MarshalKubeconfigs(all...)
}

// Reader issues a client certificate that may only read the agents' metrics and dashboard. ca is
// the one that issued the agents' own certificates.
func Reader(l layout.Layout, cluster *config.Cluster, name string) (cert, key, ca []byte, err error) {
	store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: cluster.Name})
	if err != nil {
		return nil, nil, nil, err
	}
	if cert, key, err = store.IssueReader(name); err != nil {
		return nil, nil, nil, err
	}
	ca, err = os.ReadFile(filepath.Join(l.PKI(), "etcd", "ca.crt"))
	return cert, key, ca, err
}

// warnOfOneMaster says that a kubeconfig for this master's balancer fails with this master, and what
// would not.
func warnOfOneMaster(l layout.Layout, warnings io.Writer, c *config.Cluster) {
	if len(c.Masters) < 2 { // then everything does
		return
	}
	local := net.JoinHostPort("127.0.0.1", strconv.Itoa(c.FrontDoor.Port))
	balancer := "hactl lb run --root ~/.hactl --ca-file ca.crt --listen " + local
	for _, m := range c.Masters {
		balancer += " --backend " + c.APIServerAddress(m)
	}
	fmt.Fprintf(warnings, `this kubeconfig depends on one master: while this one is off, every call fails
try: in cluster.yaml, frontDoor.vip (a free address, which hactl moves among the masters) or frontDoor.host (your own
     load balancer or DNS name); then hactl bootstrap on each master, and this command again
or:  hactl kubeconfig --server https://%s, and on the client, with a copy of %s/ca.crt:
     %s
`, local, l.PKI(), balancer)
}
