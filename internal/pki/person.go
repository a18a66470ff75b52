package pki

import (
	"crypto/x509/pkix"
	"errors"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Person is somebody who gets a client certificate. Kubernetes cannot revoke one: it works until it expires.
type Person struct {
	Name   string
	Groups []string
	TTL    time.Duration
}

// Check returns a usage error unless p can be issued. It refuses the names of Kubernetes' and hactl's own
// programs, and so system:masters, whose rights no binding can take away.
func (p Person) Check() error {
	if p.TTL < time.Minute || p.TTL > leafLifetime {
		return exitcode.Errorf(exitcode.Usage, "a lifetime of %v: want between a minute and a year", p.TTL).WithHint("--ttl 8h")
	}
	for _, name := range append([]string{p.Name}, p.Groups...) {
		switch {
		case name == "" || len(name) > 253 || name != strings.TrimSpace(name) || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
			return exitcode.Errorf(exitcode.Usage, "%.80q cannot name a user or group: want 1 to 253 bytes of text, without spaces around them", name)
		case strings.HasPrefix(name, "system:") || strings.HasPrefix(name, "hactl:") || name == KubeletClient:
			return exitcode.Errorf(exitcode.Usage, "%q is reserved for the cluster's own programs", name).WithHint("for an administrator: --group %s", OrgAdmins)
		}
	}
	return nil
}

// IssuePerson creates a key and a client certificate for p, and stores neither. It needs the CA's key.
func (s *Store) IssuePerson(p Person) (Pair, error) {
	if err := p.Check(); err != nil {
		return Pair{}, err
	}
	pair, err := s.newPair(leaf{name: p.Name, ca: caKubernetes, subject: pkix.Name{CommonName: p.Name, Organization: p.Groups}, usages: clientOnly}, p.TTL)
	if errors.Is(err, errExternalKey) {
		err = exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("ask the CA's owner for a certificate, or use apiServer.oidc")
	}
	return pair, err
}
