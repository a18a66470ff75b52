package pki

import (
	"crypto/x509"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Values of Cert.Status.
const (
	StatusOK       = "ok"
	StatusExpiring = "expiring" // within 30 days, because renewals fail
	StatusExpired  = "expired"
	StatusEarly    = "not yet valid" // usually a wrong clock
	StatusOutdated = "outdated"      // differs from the configuration; Problem says how
	StatusBroken   = "broken"        // cannot be read; Problem says why
)

// expiring is the remaining time at which StatusExpiring begins. Certificates that can be renewed
// never get there.
const expiring = 30 * 24 * time.Hour

// Cert describes one certificate of a master, for hactl cert ls.
type Cert struct {
	File      string    `json:"file"`
	Subject   string    `json:"subject"`
	Issuer    string    `json:"issuer"`
	CA        bool      `json:"ca"`
	Usages    []string  `json:"usages"` // server, client
	Names     []string  `json:"names"`  // DNS names and IP addresses
	NotBefore time.Time `json:"notBefore"`
	NotAfter  time.Time `json:"notAfter"`
	Status    string    `json:"status"`  // one of the constants above
	Problem   string    `json:"problem"` // why it is broken or outdated
}

// Left returns how long c is still valid; negative if it has expired.
func (c Cert) Left(now time.Time) time.Duration { return c.NotAfter.Sub(now) }

// Certs lists every certificate below the Store's directory, sorted by file, and then those of the
// given kubeconfigs that exist, whether inside them or in separate files. Unreadable files are
// listed as broken; the error is only about the directory itself.
func (s *Store) Certs(kubeconfigs ...string) ([]Cert, error) {
	var files []string
	err := filepath.WalkDir(s.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !d.IsDir() && strings.HasSuffix(path, ".crt") {
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list certificates: %w", err)
	}
	slices.Sort(files)
	var all []Cert
	for _, f := range files {
		certs, err := readCerts(f)
		all = append(all, s.describe(f, certs, err)...)
	}
	for _, f := range kubeconfigs {
		if ok, err := exists(f); err == nil && !ok {
			continue
		}
		var certs []*x509.Certificate
		k, err := ReadKubeconfig(f)
		if err == nil {
			certs, err = parseCerts(k.Cert)
		}
		all = append(all, s.describe(f, certs, err)...)
	}
	return all, nil
}

// CAExpiry returns when each readable CA expires, by its name in hactl cert rotate-ca. During a
// rotation that is the earlier of its two dates.
func (s *Store) CAExpiry() map[string]time.Time {
	ends := map[string]time.Time{}
	for _, ca := range cas {
		if certs, err := readCerts(s.file(ca.name + ".crt")); err == nil {
			first := slices.MinFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
			ends[strings.TrimSuffix(ca.commonName, "-ca")] = first.NotAfter
		}
	}
	return ends
}

// MarkOutdated marks the certificates in certs, which Certs has returned, that are valid but differ
// from l.
func (s *Store) MarkOutdated(certs []Cert, l Leaves) error {
	specs, err := l.specs()
	if err != nil {
		return err
	}
	for i := range certs {
		c := &certs[i]
		at := slices.IndexFunc(specs, func(l leaf) bool { return s.file(l.name+".crt") == c.File })
		valid := c.Status == StatusOK || c.Status == StatusExpiring
		if at < 0 || !valid {
			continue
		}
		have, err := readCerts(c.File)
		if err != nil {
			return err
		}
		roots, err := readCerts(s.file(specs[at].ca + ".crt"))
		if err != nil {
			return err
		}
		if why := s.specMismatch(specs[at], have[0], roots); why != "" {
			c.Status, c.Problem = StatusOutdated, why
		}
	}
	return nil
}

func (s *Store) describe(file string, certs []*x509.Certificate, err error) []Cert {
	if err != nil {
		return []Cert{{File: file, Status: StatusBroken, Problem: err.Error(), Usages: []string{}, Names: []string{}}}
	}
	all := make([]Cert, len(certs))
	for i, c := range certs {
		all[i] = Cert{File: file, Subject: c.Subject.String(), Issuer: c.Issuer.String(), CA: c.IsCA, Usages: usageNames(c.ExtKeyUsage),
			Names: append(sorted(c.DNSNames), addresses(c)...), NotBefore: c.NotBefore, NotAfter: c.NotAfter, Status: s.statusOf(c)}
		if all[i].Names == nil {
			all[i].Names = []string{}
		}
	}
	return all
}

func (s *Store) statusOf(c *x509.Certificate) string {
	switch now := s.now(); {
	case now.Before(c.NotBefore):
		return StatusEarly
	case now.After(c.NotAfter):
		return StatusExpired
	case now.Add(expiring).After(c.NotAfter):
		return StatusExpiring
	default:
		return StatusOK
	}
}

func usageNames(usages []x509.ExtKeyUsage) []string {
	words := []string{}
	for _, u := range usages {
		switch u {
		case x509.ExtKeyUsageServerAuth:
			words = append(words, "server")
		case x509.ExtKeyUsageClientAuth:
			words = append(words, "client")
		default:
			words = append(words, fmt.Sprintf("usage %d", u))
		}
	}
	return words
}

// CheckName returns an x509.HostnameError if the certificate in file is not valid for host, a DNS
// name or an IP address.
func CheckName(file, host string) error {
	certs, err := readCerts(file)
	if err != nil {
		return err
	}
	return certs[0].VerifyHostname(host)
}
