//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// takesNewCertificates checks that a new name in the configuration appears in the certificate that
// clients see, and that every running program uses a new certificate with a new key, without a
// restart.
func (c *cluster) takesNewCertificates(t *testing.T) {
	root := c.root("m1")
	// A controller manager exits if it loses the balancer while it starts. Once it has done
	// something, it has started.
	c.awaitAnswer(t, "the controller manager to work", 2*time.Minute, admin, "get", "serviceaccount", "default")
	const added = "api.example.com"
	must.Do(t, atomicfile.MkdirWrite(filepath.Join(root, "etc", "hactl", "cluster.yaml.d", "name.yaml"), []byte("frontDoor: {sans: ["+added+"]}\n"), 0o644, 0o755))
	testwait.For(t, "a certificate with the new name", 2*time.Minute, func() error {
		shown, err := shownBy(t.Context(), net.JoinHostPort(c.first(), "6444"))
		if err == nil {
			err = shown.VerifyHostname(added)
		}
		return err
	})
	before := c.daemons()
	c.must(t, "cert", "renew", "--new-keys", "--root", root)

	for port, name := range map[string]string{"6444": "apiserver", "2379": "etcd/server", "2380": "etcd/peer", "9443": "hactl/agent"} {
		want := c.certificate(t, "m1", name)
		testwait.For(t, name+" to be served", 2*time.Minute, func() error { return serves(t.Context(), net.JoinHostPort(c.first(), port), want) })
	}
	// Clients use their new certificates for new connections, so end the old connections here.
	c.must(t, "dev", "kill", "m1", "lb")
	for name, user := range map[string]string{"scheduler": "system:kube-scheduler", "controller-manager": "system:kube-controller-manager"} {
		id := fmt.Sprintf("X509SHA256=%x", sha256.Sum256(c.certificate(t, "m1", name).Raw))
		testwait.For(t, user+" to show its new certificate", 6*time.Minute, func() error {
			log, err := os.ReadFile(filepath.Join(root, "var", "log", "hactl", "audit.log"))
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(bytes.Split(log, []byte("\n")), func(line []byte) bool {
				return bytes.Contains(line, []byte(user)) && bytes.Contains(line, []byte(id))
			}) {
				return errors.New("the audit log has no request with it")
			}
			return nil
		})
	}
	ended := slices.DeleteFunc(before, func(p string) bool { return slices.Contains(c.daemons(), p) })
	if len(ended) != 1 { // the balancer that this test killed
		t.Errorf("restarted: %v", ended)
	}
}

// serves returns an error unless the server at address presents the certificate want.
func serves(ctx context.Context, address string, want *x509.Certificate) error {
	shown, err := shownBy(ctx, address)
	if err == nil && !shown.Equal(want) {
		err = fmt.Errorf("%s shows another certificate", address)
	}
	return err
}

// shownBy returns the certificate of the server at address, even if the server rejects this client.
func shownBy(ctx context.Context, address string) (shown *x509.Certificate, err error) {
	d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, VerifyPeerCertificate: func(raw [][]byte, _ [][]*x509.Certificate) (err error) {
		shown, err = x509.ParseCertificate(raw[0])
		return err
	}}}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	if shown != nil {
		return shown, nil
	}
	return nil, fmt.Errorf("%s shows no certificate: %w", address, err)
}

// certificate returns the only certificate in a file in a master's folder of keys.
func (c *cluster) certificate(t *testing.T, m, name string) *x509.Certificate {
	t.Helper()
	text := must.Get(os.ReadFile(filepath.Join(c.root(m), "etc/kubernetes/pki", name+".crt")))(t)
	block, rest := pem.Decode(text)
	if block == nil || len(bytes.TrimSpace(rest)) > 0 {
		t.Fatalf("%s's %s has not one certificate:\n%s", m, name, text)
	}
	return must.Get(x509.ParseCertificate(block.Bytes))(t)
}

// nodeRequest returns a kubelet's signing request for a new key, in PEM. serving has the names of a server.
func nodeRequest(t *testing.T, node string, serving x509.CertificateRequest) []byte {
	t.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	serving.Subject = pkix.Name{CommonName: "system:node:" + node, Organization: []string{"system:nodes"}}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: must.Get(x509.CreateCertificateRequest(rand.Reader, &serving, key))(t)})
}
