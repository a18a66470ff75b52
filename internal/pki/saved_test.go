package pki

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/lenienttest"
	"github.com/hactl/hactl/test/must"
)

func TestTokensAsPeopleSaveThem(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	readBack := func(data []byte) (string, error) {
		must.Do(t, os.WriteFile(file, data, 0o600))
		return ReadToken(file)
	}
	token, expiring := NewToken(time.Time{}), NewToken(time.Now())
	for _, token := range []string{token, expiring} {
		for name, data := range lenienttest.Files(token) {
			if got, err := readBack(data); err != nil || got != token {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for text, want := range map[string]string{
		token + "\n" + expiring:       "2 different tokens",
		token[:20] + "–" + token[21:]: "character 21 is not ASCII",
		"hactl-worker1.abc.01234567":  "for workers",
		"# " + token:                  "there is no token",
	} {
		if _, err := readBack([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token[7:20]) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestWhyAFileHasNoCertificate(t *testing.T) {
	cert := string(encodeCert([]byte("x")))
	for text, want := range map[string]string{
		"\ufeff" + cert:                     "byte order mark",
		"\xff\xfe-\x00":                     "UTF-16",
		"\x30\x82\x01":                      "DER",
		strings.ReplaceAll(cert, "\n", " "): "indented or joined",
		string(NewGossipKey()):              "a block of type",
	} {
		if _, err := parseCerts([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
