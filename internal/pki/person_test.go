package pki

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestIssuePerson(t *testing.T) {
	s, clock, dir := master(t)
	before := tree(t, dir)
	p := must.Get(s.IssuePerson(Person{Name: "Ada Ö.", Groups: []string{"dev", "ops"}, TTL: 8 * time.Hour}))(t)
	pair := must.Get(tls.X509KeyPair(p.Cert, p.Key))(t)
	roots, c := x509.NewCertPool(), pair.Leaf
	roots.AppendCertsFromPEM([]byte(must.ReadFile(t, s.file("ca.crt"))))
	if _, err := c.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: clock.t, KeyUsages: clientOnly}); err != nil {
		t.Error(err)
	}
	if c.Subject.CommonName != "Ada Ö." || !slices.Equal(c.Subject.Organization, []string{"dev", "ops"}) || c.NotAfter.Sub(clock.t) != 8*time.Hour {
		t.Errorf("%v, until %v", c.Subject, c.NotAfter)
	}
	if !maps.Equal(before, tree(t, dir)) {
		t.Error("the master's files have changed")
	}
	for _, bad := range []Person{
		{"ada", nil, 0}, {"ada", nil, leafLifetime + time.Hour}, {"", nil, time.Hour}, {"a\nb", nil, time.Hour}, {"ada", []string{""}, time.Hour},
		{"system:node:w1", nil, time.Hour}, {KubeletClient, nil, time.Hour}, {"ada", []string{"dev", orgSystemMasters}, time.Hour}, {"ada", []string{OrgMasters}, time.Hour},
	} {
		if _, err := s.IssuePerson(bad); exitcode.Of(err) != exitcode.Usage {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}
