package pki

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Renewal says which certificates to reissue.
type Renewal struct {
	// Names selects certificates by file name without extension, such as etcd/peer, and
	// kubeconfigs by path; empty: all.
	Names       []string
	Kubeconfigs []string // the kubeconfigs that can be selected; missing ones are ignored
	// Leaves has the names for the certificates; nil: keep the current ones, whatever the
	// configuration says.
	Leaves  *Leaves
	NewKeys bool // create new keys, too, in case one has leaked
}

// Renew reissues certificates regardless of their expiry. Without NewKeys, each renewal replaces
// one file. It needs the CAs' keys, but no running cluster.
func (s *Store) Renew(r Renewal) ([]Change, error) {
	unlock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	leaves, err := s.renewable(r)
	if err != nil {
		return nil, err
	}
	var kubeconfigs []string
	for _, path := range r.Kubeconfigs {
		if ok, err := exists(path); err != nil {
			return nil, err
		} else if ok {
			kubeconfigs = append(kubeconfigs, path)
		}
	}
	known := slices.Concat(leaves, kubeconfigs)
	for _, name := range r.Names {
		if !slices.Contains(known, name) {
			return nil, exitcode.Errorf(exitcode.Usage, "no leaf %q here; there are: %s", name, strings.Join(known, ", "))
		}
	}
	var changes []Change
	var errs []error
	for _, name := range known {
		if !r.picks(name) {
			continue
		}
		renew := s.renewLeaf
		if slices.Contains(kubeconfigs, name) {
			renew = s.renewKubeconfig
		}
		made, err := renew(name, r)
		changes = append(changes, made...)
		errs = append(errs, err)
	}
	return changes, errors.Join(append(errs, s.joinLeases())...)
}

// picks reports whether a certificate or kubeconfig is selected. Selecting a program's kubeconfig
// also selects the certificate to which it refers.
func (r Renewal) picks(name string) bool {
	return len(r.Names) == 0 || slices.ContainsFunc(r.Names, func(n string) bool {
		u, ok := userOf(n)
		refersToIt := ok && u.program && u.file == name
		return n == name || refersToIt
	})
}

// renewable lists the certificates that Renew can issue.
func (s *Store) renewable(r Renewal) ([]string, error) {
	if r.Leaves != nil {
		return leafNames, nil
	}
	var names []string
	for _, name := range leafNames {
		if ok, err := exists(s.file(name + ".crt")); err != nil {
			return nil, err
		} else if ok {
			names = append(names, name)
		}
	}
	return names, nil
}

func (s *Store) renewLeaf(name string, r Renewal) ([]Change, error) {
	keyFile, certFile := s.file(name+".key"), s.file(name+".crt")
	certs, certFault := readCerts(certFile)
	key, keyFault := readKey(keyFile)
	var want leaf
	if r.Leaves != nil {
		specs, err := r.Leaves.specs()
		if err != nil {
			return nil, err
		}
		want = specs[slices.IndexFunc(specs, func(l leaf) bool { return l.name == name })]
	} else {
		lacksKey := keyFault != nil && !r.NewKeys
		if certFault != nil || lacksKey {
			return nil, fmt.Errorf("renew %s: %w", name, errors.Join(certFault, keyFault))
		}
		var err error
		if want, err = s.specOf(name, certs[0]); err != nil {
			return nil, err
		}
	}
	why, whyKey := "renewed", newKeyWanted
	if certFault == nil {
		why = renewed(certs[0])
	}
	switch {
	case r.NewKeys:
		key = nil
	case keyFault != nil:
		whyKey = plain(keyFault)
	}
	return s.issue(want, key, whyKey, why)
}

func renewed(old *x509.Certificate) string {
	return "renewed; the old one was valid until " + day(old.NotAfter)
}

// renewKubeconfig rewrites a kubeconfig. Afterwards, a program's kubeconfig refers to the files of
// its certificate. If it already did, there is nothing to do.
func (s *Store) renewKubeconfig(path string, r Renewal) ([]Change, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("renew: %w", err)
	}
	k, err := parseKubeconfig(data)
	if err != nil {
		return nil, fmt.Errorf("renew %s: %w", path, err)
	}
	u, ok := userOf(path)
	switch {
	case !ok:
		return nil, fmt.Errorf("renew %s: not one of a master's kubeconfigs", path)
	case k.CertFile != "":
		return nil, nil
	}
	certs, err := parseCerts(k.Cert)
	if err != nil {
		return nil, fmt.Errorf("renew %s: %w", path, err)
	}
	var key crypto.Signer
	if _, err := os.Stat(s.file(u.file + ".crt")); u.program && err == nil {
		k = s.naming(k, u)
	} else if !r.NewKeys {
		if key, err = parseKey(k.Key); err != nil {
			return nil, fmt.Errorf("renew %s: %w", path, err)
		}
	}
	if err := s.writeKubeconfig(path, k, u, key); err != nil {
		return nil, fmt.Errorf("renew %s: %w", path, err)
	}
	return []Change{{path, renewed(certs[0])}}, nil
}

// specOf describes an existing certificate, with the CA that signed it.
func (s *Store) specOf(name string, have *x509.Certificate) (leaf, error) {
	want := leaf{name: name, subject: have.Subject, usages: have.ExtKeyUsage, names: append(slices.Clone(have.DNSNames), addresses(have)...)}
	want.subject.ExtraNames, want.subject.Names = nil, nil
	for _, ca := range cas {
		certs, err := readCerts(s.file(ca.name + ".crt"))
		if err != nil {
			continue // another CA may have signed it; if none has, that is reported below
		}
		for _, c := range certs {
			if have.CheckSignatureFrom(c) == nil {
				want.ca = ca.name
				return want, nil
			}
		}
	}
	return leaf{}, exitcode.Errorf(exitcode.Refused, "renew %s: none of the CAs in %s signed it", name, s.dir).
		WithHint("start the agent, or run hactl bootstrap again: it issues this certificate for this cluster")
}
