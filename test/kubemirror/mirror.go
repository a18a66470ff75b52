// Package kubemirror serves Kubernetes' releases as dl.k8s.io does, for tests of what downloads them.
//
//	/release/VERSION/bin/linux/ARCH/NAME[.sha256|.sha512] ──redirect──▶ /cdn/release/…
//
// The programs are those of package programs, with the build information of an official release.
package kubemirror

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/hactl/hactl/test/programs"
)

// Mirror is a running server.
type Mirror struct {
	URL  string // for HACTL_KUBE_RELEASE_URL
	Port int
	CA   []byte // its certificate, in PEM

	dir    string
	server *http.Server
}

// Start serves an empty mirror on l, until Close; nil: on the loopback address. Clients may also reach it at
// the other addresses.
func Start(l net.Listener, other ...net.IP) (m *Mirror, err error) {
	if l == nil {
		if l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, err
		}
	}
	address := l.Addr().(*net.TCPAddr)
	cert, err := selfSigned(append(other, address.IP))
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	m = &Mirror{
		URL: "https://" + address.String() + "/release", Port: address.Port,
		CA: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}),
	}
	if m.dir, err = os.MkdirTemp("", "hactl-mirror-"); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/release/", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/cdn"+r.URL.Path, http.StatusFound) })
	mux.Handle("/cdn/", http.StripPrefix("/cdn", http.FileServer(http.Dir(m.dir))))
	m.server = &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute, TLSConfig: &tls.Config{Certificates: []tls.Certificate{cert}}}
	go func() { _ = m.server.ServeTLS(l, "", "") }() // it returns at Close
	return m, nil
}

// Close ends the server, and removes its files.
func (m *Mirror) Close() error { return errors.Join(m.server.Close(), os.RemoveAll(m.dir)) }

func selfSigned(addresses []net.IP) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: "kubemirror"}, IPAddresses: addresses, NotBefore: time.Now().AddDate(0, 0, -1), NotAfter: time.Now().AddDate(0, 1, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// Add publishes the programs of sets, such as programs.Kube and programs.Node, for this machine's
// architecture, and returns their version. It builds those that are not in the cache.
func (m *Mirror) Add(ctx context.Context, sets ...func(root string) (programs.Set, error)) (version string, err error) {
	for _, set := range sets {
		var dir string
		if dir, version, err = programs.Find(ctx, set); err != nil {
			return "", err
		}
		paths, err := filepath.Glob(filepath.Join(dir, "kube*"))
		if err != nil {
			return "", err
		}
		for _, path := range paths {
			program, err := os.ReadFile(path)
			if err == nil {
				err = asOfficial(program)
			}
			if err == nil {
				err = m.Put(version, runtime.GOARCH, filepath.Base(path), program)
			}
			if err != nil {
				return "", fmt.Errorf("publish %s: %w", path, err)
			}
		}
	}
	return version, nil
}

// Put publishes one program as it is, with its checksums.
func (m *Mirror) Put(version, arch, name string, program []byte) error {
	path := filepath.Join(m.dir, "release", version, "bin", "linux", arch, name)
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, program, 0o644),
		os.WriteFile(path+".sha256", fmt.Appendf(nil, "%x", sha256.Sum256(program)), 0o644),
		os.WriteFile(path+".sha512", fmt.Appendf(nil, "%x", sha512.Sum512(program)), 0o644))
}

// MakePackages runs a command of the manual, such as "make packages", in this clone. It
// downloads from the mirror, into a cache of its own, and writes the packages to out. flags are those of
// make's variable PACKAGES.
func (m *Mirror) MakePackages(ctx context.Context, command, out, flags string) error {
	root, err := programs.FindRoot(".")
	if err != nil {
		return err
	}
	own, err := os.MkdirTemp("", "hactl-packages-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(own)
	if err := os.WriteFile(filepath.Join(own, "mirror.crt"), m.CA, 0o644); err != nil {
		return err
	}
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir, cmd.Stdout, cmd.Stderr = root, &said, &said
	cmd.Env = append(os.Environ(), "HACTL_KUBE_RELEASE_URL="+m.URL, "SSL_CERT_DIR="+own+":/etc/ssl/certs", "HACTL_CACHE="+own,
		"KUBE=", "HACTL_KUBE_BIN=", "HACTL_NODE_BIN=", "MAKEFLAGS=", "PACKAGES=-out "+out+" "+flags)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, &said)
	}
	if !bytes.Contains(said.Bytes(), []byte("checksum verified")) {
		return fmt.Errorf("%s downloaded nothing:\n%s", command, &said)
	}
	return nil
}
