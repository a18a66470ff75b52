package api

import (
	"crypto/tls"
	"path/filepath"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// Organization is the organization that certificates of clients and servers of this API must
// contain.
const Organization = pki.OrgMasters

// ServerTLS is the agent's TLS configuration. Any client of the etcd CA passes the handshake, so
// that the Server can explain why it refuses those that are not masters. The files are read again
// when they change.
func ServerTLS(l layout.Layout) (*tls.Config, error) {
	return serverTLS(files(l, "agent"))
}

func serverTLS(f pki.Files) (*tls.Config, error) {
	cfg, err := pki.ServerTLS(f)
	if err != nil {
		return nil, err
	}
	each := cfg.GetConfigForClient
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := each(hello)
		if err != nil {
			return nil, err
		}
		strict(c)
		return c, nil
	}
	strict(cfg)
	return cfg, nil
}

// strict only allows what current clients and servers use: both are ours. HTTP/2 would hide from
// a client why its handshake failed.
func strict(c *tls.Config) {
	c.MinVersion = tls.VersionTLS13
	c.NextProtos = []string{"http/1.1"}
}

// ClientTLS is the CLI's TLS configuration: it uses the admin's certificate, and expects the
// master with the given name or address.
func ClientTLS(l layout.Layout, serverName string) (*tls.Config, error) {
	f := files(l, "admin")
	f.ServerName = serverName
	return clientTLS(f)
}

func clientTLS(f pki.Files) (*tls.Config, error) {
	f.Organization = Organization
	cfg, err := pki.ClientTLS(f)
	if err != nil {
		return nil, err
	}
	strict(cfg)
	return cfg, nil
}

func files(l layout.Layout, name string) pki.Files {
	dir := l.PKI()
	return pki.Files{
		Cert: filepath.Join(dir, "hactl", name+".crt"),
		Key:  filepath.Join(dir, "hactl", name+".key"),
		CA:   filepath.Join(dir, "etcd", "ca.crt"),
	}
}
