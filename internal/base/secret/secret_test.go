package secret

import (
	"os"
	"strings"
	"testing"
)

func TestFileName(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("password", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"", "-", "password", "recovery.key", "keys/prod.pem", "/etc/hactl/token", "/dev/fd/63", "./pw", "~/pw", "/Users/a/my key"} {
		if got := FileName(name); got != name {
			t.Errorf("%q becomes %q", name, got)
		}
	}
	for text, kind := range map[string]string{
		"hunter2": "", "correct horse.battery": "", "/K7MDENG/bPxRfiCYEXAMPLEKEY": "", "/etc/a\nb": "", strings.Repeat("x", 5000): "",
		"AGE-SECRET-KEY-1" + strings.Repeat("Q", 58):                  AgeKey,
		"# a comment\nage-secret-key-1" + strings.Repeat("q", 58):     AgeKey,
		"./AGE-SECRET-KEY-1" + strings.Repeat("Q", 58):                AgeKey,
		"hactl1.1800000000." + strings.Repeat("a", 43) + ".0123abcd":  Token,
		"hactl-worker1." + strings.Repeat("a", 300) + ".0123abcd":     Token,
		"-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n":                 PrivateKey,
		"LS0tLS1CRUdJTiBFQyBQUklWQVRFIEtFWS0tLS0tCk1IY0NBUUVFSUFBQQo": PrivateKey,
	} {
		if got := FileName(text); got != Hidden || Kind(text) != kind {
			t.Errorf("%.40q becomes %.40q, of the kind %q; want the kind %q", text, got, Kind(text), kind)
		}
	}
}
