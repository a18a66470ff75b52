package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// The key of a CA can be kept elsewhere. Then the key's file says so on every master, and
// certificates are requested instead of signed:
//
//	requests/apiserver.csr ──▶ the CA's owner ──▶ requests/apiserver.crt ──▶ apiserver.crt

// externalKeyText is the content of a CA's key file if the key is kept elsewhere.
const externalKeyText = "The key of this CA is kept elsewhere; see the requests in pki/requests.\n"

// errExternalKey is wrapped by errors about such a key.
var errExternalKey = errors.New("the key is kept elsewhere")

// HasExternalKey reports whether the key in the given file of the PKI directory is kept elsewhere.
func HasExternalKey(dir, file string) bool {
	_, err := readKey(filepath.Join(dir, filepath.FromSlash(file)))
	return errors.Is(err, errExternalKey)
}

// IsExternalKey is HasExternalKey for the content of a key's file.
func IsExternalKey(key []byte) bool { return string(key) == externalKeyText }

// RequestsDir contains the requests for the CA's owner, below Config.Dir.
const RequestsDir = "requests"

// unsigned is the error for a certificate that the CA's owner has to sign.
type unsigned struct {
	request string
	usable  bool // the current certificate is still valid
}

func (u *unsigned) Error() string {
	return fmt.Sprintf("%s waits to be signed by its CA, whose key is kept elsewhere", u.request)
}

// Usable reports whether err is only about certificates that are due but still valid until they
// are signed again.
func Usable(err error) bool {
	switch x := err.(type) { //nolint:errorlint // each one that was joined is looked at
	case nil:
		return true
	case *unsigned:
		return x.usable
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(x.Unwrap(), func(e error) bool { return !Usable(e) })
	case interface{ Unwrap() error }:
		return x.Unwrap() != nil && Usable(x.Unwrap())
	}
	return false
}

// signExternally returns the certificate, in PEM, that the CA's owner has signed for key, or requests one.
// usable says whether the current one is still valid for a while.
func (s *Store) signExternally(want leaf, key crypto.Signer, roots []*x509.Certificate, usable bool) ([]byte, error) {
	stem := s.file(path.Join(RequestsDir, request(want.name)))
	text, err := os.ReadFile(stem + ".crt")
	if err == nil {
		var certs []*x509.Certificate
		if certs, err = parseCerts(text); err == nil {
			if why := s.reissueReason(want, certs[0], key, roots); why != "" {
				err = errors.New(why)
			}
		}
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Refused, "%s.crt is not what was asked for: %w", stem, err).
				WithHint("sign %s.csr as it is: openssl x509 -req -copy_extensions copyall …", stem)
		}
		return text, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := s.request(want, key, stem+".csr"); err != nil {
		return nil, fmt.Errorf("ask for a certificate: %w", err)
	}
	return nil, exitcode.Errorf(exitcode.Refused, "%w", &unsigned{stem + ".csr", usable}).
		WithHint("sign each *.csr in %s, save the certificate in the same directory as *.crt, and run the same command again (docs/certificates.md)",
			s.file(RequestsDir))
}

// removeRequest removes the files of a request that has been answered.
func (s *Store) removeRequest(want leaf) {
	stem := s.file(path.Join(RequestsDir, request(want.name)))
	for _, end := range []string{".csr", ".crt", ".key"} {
		_ = os.Remove(stem + end) // leftovers do no harm
	}
}

// request returns the name of a leaf's request, without extension.
func request(name string) string { return strings.ReplaceAll(name, "/", "-") }

// request writes a request, unless the same one exists.
func (s *Store) request(want leaf, key crypto.Signer, file string) error {
	usages, err := extension(want.usages)
	if err != nil {
		return err
	}
	dns, ips := sortNames(want.names)
	template := &x509.CertificateRequest{Subject: s.subject(want), DNSNames: dns, IPAddresses: parseIPs(ips), ExtraExtensions: []pkix.Extension{usages}}
	if text, err := os.ReadFile(file); err == nil {
		if block, _ := pem.Decode(text); block != nil {
			have, err := x509.ParseCertificateRequest(block.Bytes)
			if err == nil && sameRequest(have, template, key) {
				return nil
			}
		}
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, template, key)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err != nil {
		return err
	}
	return s.write(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), 0o644)
}

func sameRequest(have, want *x509.CertificateRequest, key crypto.Signer) bool {
	public, ok := have.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(key.Public()) && have.Subject.String() == want.Subject.String() && slices.Equal(have.DNSNames, want.DNSNames) &&
		slices.EqualFunc(have.IPAddresses, want.IPAddresses, net.IP.Equal)
}

// extension returns the request for a certificate's usages, which its signer may copy.
func extension(usages []x509.ExtKeyUsage) (pkix.Extension, error) {
	oids := map[x509.ExtKeyUsage]asn1.ObjectIdentifier{
		x509.ExtKeyUsageServerAuth: {1, 3, 6, 1, 5, 5, 7, 3, 1}, x509.ExtKeyUsageClientAuth: {1, 3, 6, 1, 5, 5, 7, 3, 2},
	}
	var wanted []asn1.ObjectIdentifier
	for _, u := range usages {
		wanted = append(wanted, oids[u])
	}
	der, err := asn1.Marshal(wanted)
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Value: der}, err
}
