package generated

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

var indent = regexp.MustCompile(`(?m)^ +`)

// unindented returns a PEM block that may be part of a YAML text.
func unindented(block string) []byte { return []byte(indent.ReplaceAllString(block, "")) }

func certificate(text string) *x509.Certificate {
	block, _ := pem.Decode(unindented(text))
	if block == nil {
		return nil
	}
	cert, _ := x509.ParseCertificate(block.Bytes)
	return cert
}

// renewCertificates takes all fresh certificates with their keys if one of the previous ones will not do. The chart
// has signed that one with a fresh CA, so it cannot be renewed alone.
func (k *keeper) renewCertificates() {
	all := k.allParts()
	certs := slices.DeleteFunc(slices.Clone(all), func(p *part) bool { return certificate(p.fresh) == nil })
	names := func(c *x509.Certificate) string { return fmt.Sprint(c.Subject, c.DNSNames, c.IPAddresses) }
	var changed bool
	for _, p := range certs {
		if old := certificate(p.value); old == nil || names(old) != names(certificate(p.fresh)) {
			changed = true
		} else if old.NotAfter.Sub(k.Now) < old.NotAfter.Sub(old.NotBefore)/3 {
			k.report.Renewed = true
		}
	}
	if !changed && !k.report.Renewed {
		return
	}
	for _, f := range k.fields {
		if changed && slices.ContainsFunc(f.parts(), func(p *part) bool { return p.value != "" && slices.Contains(certs, p) }) {
			k.replaces(f)
		}
	}
	for _, cert := range certs {
		cert.value = ""
		for _, key := range all {
			if _, err := tls.X509KeyPair(unindented(cert.fresh), unindented(key.fresh)); err == nil {
				key.value = ""
			}
		}
	}
}

var bcryptHash = regexp.MustCompile(`\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}`)

// renewHashes takes the fresh hash of a password that the user has changed. Its salt makes it look generated.
func (k *keeper) renewHashes() {
	for _, f := range k.fields {
		for _, l := range f.lines {
			changed := func(password string) bool {
				matches := func(text string) bool {
					return bcrypt.CompareHashAndPassword([]byte(bcryptHash.FindString(text)), []byte(password)) == nil
				}
				return matches(l.fresh()) && !matches(l.String())
			}
			if len(l.parts) > 0 && slices.ContainsFunc(k.Passwords, changed) {
				for _, p := range l.parts {
					p.value = ""
				}
			}
		}
	}
}

// sameSettings reports whether the Secrets and ConfigMaps among objects have the data of their previous versions.
func sameSettings(objects, previous []*unstructured.Unstructured) bool {
	for i, o := range objects {
		hasSettings := o.GetKind() == "Secret" || o.GetKind() == "ConfigMap"
		if hasSettings && previous[i] != nil && !reflect.DeepEqual(o.Object["data"], previous[i].Object["data"]) {
			return false
		}
	}
	return true
}

// renewChecksums takes the fresh annotations of pod templates, which replaces the pods. A value that is also used
// elsewhere is no checksum.
func (k *keeper) renewChecksums() {
	var checksums []*part
	elsewhere := map[string]bool{}
	for _, f := range k.fields {
		for _, p := range f.parts() {
			if strings.Contains(f.path, ".template.metadata.annotations.") {
				checksums = append(checksums, p)
			} else {
				elsewhere[p.fresh] = true
			}
		}
	}
	for _, p := range checksums {
		if !elsewhere[p.fresh] {
			p.value = ""
		}
	}
}
