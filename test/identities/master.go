package identities

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"regexp"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

// Master is one of the cluster's masters, from which the identities get their real credentials.
type Master struct {
	Root  string                            // of its files; empty: /
	Read  func(path string) ([]byte, error) // the path begins with Root
	Hactl func(args ...string) (stdout string, err error)
}

const keys = "/etc/kubernetes/pki/"

func (c *cluster) read(path string) []byte {
	c.Helper()
	return must.Get(c.master.Read(c.master.Root + path))(c)
}

func (c *cluster) hactl(args ...string) string {
	c.Helper()
	return must.Get(c.master.Hactl(args...))(c)
}

// credential returns a client that has nothing but what a row's holder has.
type credential func(*cluster) *apiclient.Client

func with(what requests, who credential) func(*cluster) []attempt {
	return func(c *cluster) []attempt { return what(who(c)) }
}

func (c *cluster) withCertificate(cert, key []byte) *apiclient.Client {
	cfg := rest.AnonymousClientConfig(c.admin)
	cfg.CertData, cfg.KeyData = cert, key
	return c.connect(cfg)
}

func (c *cluster) withToken(token string) *apiclient.Client {
	cfg := rest.AnonymousClientConfig(c.admin)
	cfg.BearerToken = token
	return c.connect(cfg)
}

func kubeconfig(name string) credential {
	return func(c *cluster) *apiclient.Client {
		cfg := must.Get(clientcmd.RESTConfigFromKubeConfig(c.read("/etc/kubernetes/" + name)))(c)
		return c.withCertificate(cfg.CertData, cfg.KeyData)
	}
}

func joinToken(flags ...string) credential {
	return func(c *cluster) *apiclient.Client {
		ticket := must.Get(joining.ParseTicket(c.hactl(append([]string{"token", "create", "--worker"}, flags...)...)))(c)
		return c.withToken(ticket.Token)
	}
}

func revokedToken(c *cluster) *apiclient.Client {
	ticket := must.Get(joining.ParseTicket(c.hactl("token", "create", "--worker")))(c)
	id, _, _ := strings.Cut(ticket.Token, ".")
	must.Do(c, c.api.Get(c.Context(), apiclient.Secrets.System(), "bootstrap-token-"+id, &c.token))
	c.hactl("token", "revoke", "--yes", "--timeout", patience.String(), id)
	return c.withToken(ticket.Token)
}

// tokenIsBack is the mutant in which the revocation has left the token's Secret.
func tokenIsBack(c *cluster) (apply, undo func()) {
	c.token.ObjectMeta = metav1.ObjectMeta{Name: c.token.Name}
	text := must.Get(json.Marshal(c.token))(c)
	return func() { c.create(apiclient.Secrets.System(), string(text)) },
		func() { must.Do(c, c.api.Delete(c.Context(), apiclient.Secrets.System(), c.token.Name)) }
}

// askForCertificate asks as a kubelet does whose certificate is due.
func askForCertificate(c *cluster) []attempt {
	who := node(revoked)
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(c)
	der := must.Get(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: who.user, Organization: []string{who.group}}}, key))(c)
	request := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	return []attempt{{c.api.As(who.user, who.group), http.MethodPost, string(apiclient.SigningRequests), "{metadata: {name: " + revoked + "}, spec: {request: " + request +
		", signerName: kubernetes.io/kube-apiserver-client-kubelet, usages: [digital signature, client auth]}}"}}
}

// files returns a file of a master, or of a copy of its files.
type files func(path string) []byte

// issue returns a client certificate and its key, from the CA of that name.
func (c *cluster) issue(read files, ca string, groups ...string) (cert, key []byte) {
	signer := must.Get(tls.X509KeyPair(read(keys+ca+".crt"), read(keys+ca+".key")))(c)
	private := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(c)
	cert = must.Get(x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:   pkix.Name{CommonName: "identities", Organization: groups},
		NotBefore: signer.Leaf.NotBefore, NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, signer.Leaf, private.Public(), signer.PrivateKey))(c)
	key = must.Get(x509.MarshalECPrivateKey(private))(c)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key})
}

var plainKey = regexp.MustCompile(`secret"?: "?[A-Za-z0-9+/]{43}=`)

// fromFiles is the administrator's certificate that a master's files can issue. They also have the key of the Secrets.
func (c *cluster) fromFiles(read files) *apiclient.Client {
	if !plainKey.Match(read("/etc/kubernetes/encryption.yaml")) {
		c.Error("encryption.yaml has no key")
	}
	return c.withCertificate(c.issue(read, "ca", "system:masters"))
}

func disk(c *cluster) *apiclient.Client { return c.fromFiles(c.read) }

func backupWithKey(c *cluster) *apiclient.Client {
	const file = "/var/lib/identities.age"
	c.hactl("backup", "save", c.master.Root+file)
	key := must.Get(backup.ParseIdentities([]byte(c.hactl("backup", "key"))))(c)
	r := must.Get(backup.NewReader(bytes.NewReader(c.read(file)), key...))(c)
	defer r.Close()
	return c.fromFiles(func(path string) []byte { return r.Files[strings.TrimPrefix(path, "/")] })
}

// etcd returns a client of the cluster's etcd with this certificate.
func (c *cluster) etcd(cert, key []byte) *clientv3.Client {
	settings := must.Get(config.Parse("cluster.yaml", c.read("/etc/hactl/cluster.yaml")))(c)
	pair := must.Get(tls.X509KeyPair(cert, key))(c)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.read(keys + "etcd/ca.crt"))
	cfg := etcdclient.Config{Endpoints: settings.EtcdClientURLs(), TLS: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, MinVersion: tls.VersionTLS13}}
	client := must.Get(etcdclient.New(cfg))(c)
	c.Cleanup(func() { must.Do(c, client.Close()) })
	return client
}

// throughAnAddon is a user whom an add-on makes an administrator. Only a certificate from etcd's CA is used to store that.
func throughAnAddon(c *cluster) *apiclient.Client {
	const name = "identities-etcd"
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	etcd := c.etcd(c.issue(c.read, "etcd/ca"))
	if got, err := etcd.Get(ctx, "/registry/secrets/kube-system/"+abroad); err != nil || len(got.Kvs) != 1 {
		c.Fatalf("read a Secret from etcd: %v, %v", got, err)
	}
	store := must.Get(addons.NewStore(etcd, make([]byte, 32)))(c) // not the cluster's gossip key
	var object unstructured.Unstructured
	must.Do(c, yaml.Unmarshal([]byte(binding(name, "cluster-admin", identity{user: name})), &object.Object))
	object.SetAPIVersion("rbac.authorization.k8s.io/v1")
	object.SetKind("ClusterRoleBinding")
	must.Get(store.Update(ctx, name, []*unstructured.Unstructured{&object}, func(s *addons.Spec) error { s.Enabled = true; return nil }))(c)
	c.Cleanup(func() { c.hactl("addon", "rm", name, "--yes") })
	return c.api.As(name, "system:authenticated")
}
