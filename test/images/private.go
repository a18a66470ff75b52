package images

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/hactl/hactl/test/hosts"
)

// The private registry. No host resolves its name unless a test puts PrivateHostsLine into its /etc/hosts.
const (
	Private          = privateName + ":5443"
	PrivateHostsLine = "10.245.1.1 " + privateName
	privateName      = "registry.corp.test"
)

// StartPrivateRegistry serves the images of StartRegistry at Private, too, with TLS and only to this user. It
// returns the CA, and does not wait until the registry listens.
func StartPrivateRegistry(ctx context.Context, lab *hosts.Lab, user, password string) (ca []byte, err error) {
	tree, err := hosts.Unpacked(ctx, tools())
	if err != nil {
		return nil, err
	}
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		DNSNames: []string{privateName}, NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	template.Subject.CommonName = privateName
	cert, errCert := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, errKey := x509.MarshalPKCS8PrivateKey(private)
	hash, errHash := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	ca, err = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), errors.Join(errCert, errKey, errHash)
	write := func(name string, text []byte) string {
		path := filepath.Join(lab.Dir(), "private-"+name)
		err = errors.Join(err, os.WriteFile(path, text, 0o600))
		return path
	}
	config := write("registry.yaml", fmt.Appendf(nil, `{version: 0.1, http: {addr: "10.245.1.1:5443", tls: {certificate: %q, key: %q}}, `+
		`auth: {htpasswd: {realm: lab, path: %q}}, storage: {filesystem: {rootdirectory: %q}}, log: {level: warn}}`,
		write("tls.crt", ca), write("tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
		write("htpasswd", fmt.Appendf(nil, "%s:%s\n", user, hash)), filepath.Join(lab.Dir(), "registry")))
	if err == nil {
		_, err = lab.Serve(filepath.Join(tree, "usr/bin/docker-registry"), "serve", config)
	}
	return ca, err
}
