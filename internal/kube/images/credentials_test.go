package images

import (
	"bytes"
	"encoding/pem"
	"math/rand/v2"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
)

const logins = `{"auths": {
	"https://index.docker.io/v1/": {"auth": "bWU6czNjcmV0OjI="},
	"a.test:5000/team": {"username": "you", "password": "s3cret"},
	"b.test": {"auth": "MDAwMDo=", "identitytoken": "s3cret"}}, "psFormat": "table"}`

func TestParseLogins(t *testing.T) {
	want := map[string]Login{
		"registry-1.docker.io": {Username: "me", Password: "s3cret:2"}, "a.test:5000": {Username: "you", Password: "s3cret"}, "b.test": {IdentityToken: "s3cret"},
	}
	for _, text := range []string{logins, "\ufeff" + strings.ReplaceAll(logins, "\n", "\r\n")} {
		if got, err := ParseLogins([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v, %v", got, err)
		}
	}
	for text, want := range map[string]string{
		"me:s3cret":          "line 1 is not JSON",
		"{\n\"auths\": {},}": "line 2 is not JSON",
		"":                   "not JSON",
		"{}":                 "no logins",
		`{"auths": {"a.test": {}}, "credsStore": "desktop"}`:                                      "credential helper",
		`{"credHelpers": {"a.test": "ecr-login"}}`:                                                "credential helper",
		`{"auths": {"a.test": {"auth": "me:s3cret"}}}`:                                            "base64",
		`{"auths": {"a.test": {"auth": "bWU6czNjcmV0Cg=="}}}`:                                     "line break",
		`{"auths": {"*.test": {"auth": "bWU6czNjcmV0"}}}`:                                         "wildcard",
		`{"auths": {"a.test/x": {"auth": "bWU6czNjcmV0"}, "a.test/y": {"auth": "bWU6b3RoZXI="}}}`: "two logins",
	} {
		if _, err := ParseLogins([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestDamagedLoginsAreWholeOrRefusedWithoutASecret(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		text := []byte(logins)
		text[random.IntN(len(text))] = `{}":,=/a`[random.IntN(8)]
		got, err := ParseLogins(text)
		if err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Fatalf("%s: %v", text, err)
		}
		for host, l := range got {
			if host == "" || l.IdentityToken == "" && (l.Username == "" || l.Password == "") {
				t.Fatalf("%s: %v", text, got)
			}
		}
	}
}

func TestParseCAs(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	der := server.Certificate().Raw
	cert, key := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	if got, err := ParseCAs([]byte("\ufeff" + strings.ReplaceAll(cert+key+"subject=x\n"+cert, "\n", "\r\n"))); err != nil || !bytes.Equal(got, []byte(cert+cert)) {
		t.Errorf("%v:\n%s", err, got)
	}
	for _, text := range []string{"", string(der), key, cert + cert[:200], strings.TrimSpace(cert) + cert} {
		if _, err := ParseCAs([]byte(text)); err == nil {
			t.Errorf("%q passes", text)
		}
	}
}
