package support

import (
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestTheLoginsForProxyAndRegistriesAreRemoved(t *testing.T) {
	l, c := layout.Layout{Root: t.TempDir()}, config.DefaultV1()
	c.Proxy.CredentialsFile, c.Images.CredentialsFile = "login", "/root/auth.json"
	for path, text := range map[string]string{"/etc/hactl/login": "me:a b/c\n", "/root/auth.json": `{"auths": {"a.test": {"auth": "bWU6czNjcmV0"}}}`} {
		must.Do(t, atomicfile.MkdirWrite(l.Under(path), []byte(text), 0o600, 0o700))
	}
	clean := NewScrubber(l, c)
	for _, secret := range []string{"a b/c", "a%20b%2Fc", "s3cret", "bWU6czNjcmV0"} {
		if got := string(clean.Clean([]byte("it is " + secret + "."))); got != "it is "+Removed+"." {
			t.Error(got)
		}
	}
}
