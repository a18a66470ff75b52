package pki

import (
	"crypto"
	"crypto/x509"
	"math/big"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// reissueReason returns the reason to reissue the certificate have; "" if it is still valid for a while.
func (s *Store) reissueReason(want leaf, have *x509.Certificate, key crypto.Signer, roots []*x509.Certificate) string {
	now := s.now()
	var lastRoot time.Time
	for _, c := range roots {
		if c.NotAfter.After(lastRoot) {
			lastRoot = c.NotAfter
		}
	}
	switch {
	case !matchesKey(have, key):
		return "it has another key"
	case now.Before(have.NotBefore):
		return "not valid before " + day(have.NotBefore)
	case now.After(have.NotAfter):
		return "expired " + day(have.NotAfter)
	case now.After(renewAt(have)) && have.NotAfter.Before(lastRoot):
		return "expires " + day(have.NotAfter) // and a new one would be valid for longer
	}
	return s.specMismatch(want, have, roots)
}

// pairReissueReason is reissueReason for a pair in PEM, which must also be readable and from the current CA.
func (s *Store) pairReissueReason(want leaf, have Pair, roots []*x509.Certificate) string {
	certs, err := parseCerts(have.Cert)
	if err != nil {
		return plain(err)
	}
	key, err := parseKey(have.Key)
	if err != nil {
		return plain(err)
	}
	if why := s.reissueReason(want, certs[0], key, roots); why != "" {
		return why
	}
	return s.signedByFormerCA(want.ca, certs[0], roots)
}

// renewAt returns when a certificate is reissued: DefaultRenewBefore its expiry, or up to half of that
// time earlier. The serial number decides how much earlier, so that certificates of different
// masters, which were issued together, are not all renewed at the same moment.
func renewAt(c *x509.Certificate) time.Time {
	early := new(big.Int).Mod(c.SerialNumber, big.NewInt(int64(DefaultRenewBefore/2)+1))
	return c.NotAfter.Add(-DefaultRenewBefore - time.Duration(early.Int64()))
}

// specMismatch returns how the certificate have differs from want, regardless of its validity; "" if it
// does not.
func (s *Store) specMismatch(want leaf, have *x509.Certificate, roots []*x509.Certificate) string {
	subject := s.subject(want)
	dns, ips := sortNames(want.names)
	wanted, named := append(dns, ips...), append(sorted(have.DNSNames), addresses(have)...)
	switch {
	case have.Subject.CommonName != subject.CommonName || !slices.Equal(have.Subject.Organization, subject.Organization):
		return "issued to " + have.Subject.String()
	case !slices.Equal(have.ExtKeyUsage, want.usages):
		return "has other usages"
	case !slices.Equal(named, wanted):
		return "has other names: " + difference(named, wanted)
	}
	// Its validity does not matter here, so it is verified for the time of its issue.
	if _, err := have.Verify(x509.VerifyOptions{Roots: certPool(roots), CurrentTime: have.NotBefore, KeyUsages: want.usages}); err != nil {
		return "not signed by " + want.ca + ".crt"
	}
	return ""
}

// signedByFormerCA returns a reason if have was signed by a CA that is still trusted but has been replaced.
func (s *Store) signedByFormerCA(ca string, have *x509.Certificate, roots []*x509.Certificate) string {
	if len(roots) < 2 {
		return ""
	}
	now, err := s.authority(ca)
	if err != nil || have.CheckSignatureFrom(now.cert) == nil {
		return "" // it could not be reissued without the CA's key
	}
	return "signed by the former " + ca
}

// difference returns which of the wanted names are missing from named, and which names it has in
// addition.
func difference(named, wanted []string) string {
	without := func(all, some []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(n string) bool { return slices.Contains(some, n) })
	}
	var parts []string
	if lacks := without(wanted, named); len(lacks) > 0 {
		parts = append(parts, "it lacks "+strings.Join(lacks, ", "))
	}
	if more := without(named, wanted); len(more) > 0 {
		parts = append(parts, "it still has "+strings.Join(more, ", "))
	}
	return strings.Join(parts, "; ")
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// sortNames splits names into DNS names and IP addresses, both sorted and without duplicates, so
// that lists can be compared.
func sortNames(names []string) (dns, ips []string) {
	for _, n := range names {
		switch a, err := netip.ParseAddr(n); {
		case n == "":
		case err == nil:
			ips = append(ips, a.Unmap().String())
		default:
			dns = append(dns, strings.ToLower(n))
		}
	}
	return sorted(dns), sorted(ips)
}

func sorted(s []string) []string { return slices.Compact(slices.Sorted(slices.Values(s))) }

func addresses(c *x509.Certificate) []string {
	var ips []string
	for _, ip := range c.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok {
			ips = append(ips, a.Unmap().String())
		}
	}
	return sorted(ips)
}
