package kubeconfig

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

// lasts reports whether have's certificate is as good as fresh's. Each master has its own, so without this the
// file would change with the master that was asked.
func lasts(have, fresh pki.Kubeconfig, now time.Time) bool {
	a, errA := tls.X509KeyPair(have.Cert, have.Key)
	b, errB := tls.X509KeyPair(fresh.Cert, fresh.Key)
	if errA != nil || errB != nil {
		return false
	}
	old, next := a.Leaf, b.Leaf
	same := bytes.Equal(have.CA, fresh.CA) && bytes.Equal(old.AuthorityKeyId, next.AuthorityKeyId) && bytes.Equal(old.RawSubject, next.RawSubject)
	return same && (old.NotAfter.Sub(now) > pki.DefaultRenewBefore || !next.NotAfter.After(old.NotAfter))
}

// shareCA reports whether two bundles have a certificate in common, as those of one cluster do.
func shareCA(a, b []byte) bool {
	for block, rest := pem.Decode(a); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Contains(b, bytes.TrimSpace(pem.EncodeToMemory(block))) {
			return true
		}
	}
	return false
}
