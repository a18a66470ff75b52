package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// Files are the PEM files for one side of a TLS connection. They are read again when they change,
// so that renewed certificates are used without a restart.
type Files struct {
	Cert, Key string // of this side; a client without them sends no certificate
	CA        string // the CA of the other side; can contain several certificates
	// Organization is what the other side's certificate must contain (OrgMasters for hactl's own
	// connections); empty: accept any that CA signed.
	Organization string
	// ServerName is the name that a client expects in the server's certificate (APIServerName for
	// an API server behind a balancer). Empty: the host in the address.
	ServerName string
}

// PeerError means that the other side's certificate is valid but lacks the required organization.
type PeerError struct {
	Subject string // of its certificate
	Want    string // the required organization
}

func (e *PeerError) Error() string {
	return fmt.Sprintf("the certificate of %s does not have the organization %s", e.Subject, e.Want)
}

// ServerTLS returns a mutual TLS configuration for a server: every client needs a certificate
// that CA signed. Certificate and CA are read again when their files change; if that fails, the
// old ones stay in use.
func ServerTLS(f Files) (*tls.Config, error) {
	if f.CA == "" || f.Cert == "" {
		return nil, errors.New("pki: a server needs Cert, Key and CA")
	}
	pair, err := newReloader(loadPair(f), f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	pool, err := newReloader(loadPool(f.CA), f.CA)
	if err != nil {
		return nil, err
	}
	base := &tls.Config{
		MinVersion:             tls.VersionTLS12,
		NextProtos:             []string{"h2", "http/1.1"},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		SessionTicketsDisabled: true, // so that every connection is verified
		VerifyConnection:       requireOrganization(f.Organization),
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair.get(), nil },
	}
	base.ClientCAs = pool.get()
	cfg := base.Clone()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := base.Clone()
		c.ClientCAs = pool.get()
		return c, nil
	}
	return cfg, nil
}

// ClientTLS returns a TLS configuration for a client, which is mutual if Cert and Key are set.
// The client's certificate is read again when its files change; the CA is only read once.
func ClientTLS(f Files) (*tls.Config, error) {
	if f.CA == "" {
		return nil, errors.New("pki: a client needs CA")
	}
	roots, err := loadPool(f.CA)()
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{
		MinVersion:       tls.VersionTLS12,
		RootCAs:          roots,
		ServerName:       f.ServerName,
		VerifyConnection: requireOrganization(f.Organization),
	}
	if f.Cert == "" && f.Key == "" {
		return cfg, nil
	}
	pair, err := newReloader(loadPair(f), f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair.get(), nil }
	return cfg, nil
}

// requireOrganization checks the peer after its certificate chain was verified.
func requireOrganization(org string) func(tls.ConnectionState) error {
	return func(cs tls.ConnectionState) error {
		if org == "" {
			return nil
		}
		if len(cs.VerifiedChains) == 0 || len(cs.PeerCertificates) == 0 {
			return &PeerError{Subject: "nobody", Want: org}
		}
		if leaf := cs.PeerCertificates[0]; !slices.Contains(leaf.Subject.Organization, org) {
			return &PeerError{Subject: leaf.Subject.String(), Want: org}
		}
		return nil
	}
}

// Authorities returns a func for the certificates in a file of CAs, which is read again when it
// changes. If that fails, the old ones stay in use.
func Authorities(file string) (func() []*x509.Certificate, error) {
	r, err := newReloader(func() ([]*x509.Certificate, error) { return readCerts(file) }, file)
	if err != nil {
		return nil, err
	}
	return r.get, nil
}

func loadPair(f Files) func() (*tls.Certificate, error) {
	return func() (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, fmt.Errorf("load %s and %s: %w", f.Cert, f.Key, err)
		}
		return &pair, nil
	}
}

func loadPool(file string) func() (*x509.CertPool, error) {
	return func() (*x509.CertPool, error) {
		certs, err := readCerts(file)
		if err != nil {
			return nil, err
		}
		return certPool(certs), nil
	}
}

// reloader caches what was loaded from files, and loads it again when one of them changes.
// Checking only costs one stat for each file, so it is done at every handshake.
type reloader[T any] struct {
	files []string
	load  func() (T, error)

	mu    sync.Mutex
	seen  []os.FileInfo
	value T
}

func newReloader[T any](load func() (T, error), files ...string) (*reloader[T], error) {
	r := &reloader[T]{files: files, load: load}
	// Look at the files before loading, so that a change in between is noticed next time.
	r.seen, _ = r.stat()
	var err error
	r.value, err = load()
	return r, err
}

// get returns the latest value that could be loaded. While a key and its certificate are being
// renamed they do not match; then the old pair stays in use, and the next call tries again.
func (r *reloader[T]) get() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, err := r.stat()
	if err != nil || slices.EqualFunc(now, r.seen, sameVersion) {
		return r.value
	}
	if v, err := r.load(); err == nil {
		r.value, r.seen = v, now
	}
	return r.value
}

func (r *reloader[T]) stat() ([]os.FileInfo, error) {
	all := make([]os.FileInfo, len(r.files))
	for i, f := range r.files {
		fi, err := os.Stat(f)
		if err != nil {
			return nil, err
		}
		all[i] = fi
	}
	return all, nil
}

// sameVersion distinguishes versions of a file: a rename changes the inode, even within the clock's
// resolution.
func sameVersion(a, b os.FileInfo) bool {
	return a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && os.SameFile(a, b)
}

// FilesIn returns the certificate NAME.crt in dir, its key, and the CA beside them.
func FilesIn(dir, name string) Files {
	return Files{Cert: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key"), CA: filepath.Join(dir, "ca.crt")}
}
