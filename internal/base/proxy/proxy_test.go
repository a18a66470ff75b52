package proxy

import (
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func request(address string) *http.Request {
	u, _ := url.Parse(address)
	return &http.Request{URL: u}
}

func withoutProxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "")
	t.Setenv("https_proxy", "")
}

// No other test of this package may call http.ProxyFromEnvironment.
func TestOnlyAConfigFindsTheEnvironmentsProxy(t *testing.T) {
	const proxy = "http://proxy.example.com:3128"
	for name, value := range map[string]string{"HTTP_PROXY": proxy, "http_proxy": proxy, "HTTPS_PROXY": proxy, "https_proxy": proxy, "NO_PROXY": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
	Ignore()
	for _, address := range []string{"http://192.0.2.1", "https://192.0.2.1:2380"} {
		if u, err := http.ProxyFromEnvironment(request(address)); u != nil || err != nil {
			t.Errorf("a library reaches %s through %v, %v", address, u, err)
		}
		if u, err := (Config{URL: "http://other:1"}).For(request(address)); err != nil || u == nil || u.String() != proxy {
			t.Errorf("a download reaches %s through %v, %v", address, u, err)
		}
	}
}

func TestExceptions(t *testing.T) {
	withoutProxy(t)
	t.Setenv("NO_PROXY", "example.org") // the configuration replaces it
	c := Config{URL: "http://proxy:3128", NoProxy: []string{"10.96.0.0/16", "fd00::1", ".example.com"}}
	for address, proxied := range map[string]bool{
		"https://10.96.3.4": false, "https://[fd00::1]:5000": false, "http://a.example.com": false, "http://localhost": false,
		"https://10.97.0.1": true, "http://example.org": true,
	} {
		if u, err := c.For(request(address)); err != nil || (u != nil) != proxied {
			t.Errorf("%s: %v, %v", address, u, err)
		}
	}
}

func TestParseLogin(t *testing.T) {
	for _, text := range []string{"me:a:b", "me:a:b\n", "\ufeffme:a:b\r\n\r\n", "\xff\xfem\x00e\x00:\x00a\x00:\x00b\x00"} {
		if user, password, err := ParseLogin([]byte(text)); user != "me" || password != "a:b" || err != nil {
			t.Errorf("%q: %q, %q, %v", text, user, password, err)
		}
	}
	for _, text := range []string{"", "s3cret", ":s3cret", "me\ns3cret", "me:s3cret\nyou:other", "HTTPS_PROXY=http://me:s3cret@proxy"} {
		if _, _, err := ParseLogin([]byte(text)); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// Any login reaches the proxy as it was written, in a variable that needs no quotes.
func TestLoginsSurvive(t *testing.T) {
	withoutProxy(t)
	random, alphabet := rand.New(rand.NewPCG(1, 2)), []rune(`a:@/\%+ $"'#;*?é`)
	harmless := regexp.MustCompile(`^\w+=[\w%:/@.]*$`)
	c := Config{URL: "http://proxy:3128", CredentialsFile: filepath.Join(t.TempDir(), "login")}
	for range 200 {
		want := "x"
		for range random.IntN(8) {
			want += string(alphabet[random.IntN(len(alphabet))])
		}
		want += "x"
		must.Do(t, os.WriteFile(c.CredentialsFile, []byte(`CORP\me:`+want+"\n"), 0o600))
		u := must.Get(c.For(request("https://example.org")))(t)
		if got, _ := u.User.Password(); got != want || u.User.Username() != `CORP\me` || u.Host != "proxy:3128" {
			t.Fatalf("%q became %v", want, u)
		}
		if env, err := c.Environ(); err != nil || !harmless.MatchString(env[0]) {
			t.Fatalf("%q: %q, %v", want, env, err)
		}
	}
}
