// Package proxy decides which connections use an HTTP proxy: only those that ask for it.
//
// Go's default client, gRPC, client-go and etcd's peers all follow HTTPS_PROXY, and etcd offers no way to turn
// that off. So hactl calls Ignore when it starts, and the few clients that leave the cluster use a Config.
package proxy

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"unicode"

	"golang.org/x/net/http/httpproxy"

	"github.com/hactl/hactl/internal/base/lenient"
)

// Ignore makes http.ProxyFromEnvironment find no proxy for the rest of this process. That function reads
// the environment once, so Ignore must precede all connections. Child processes still inherit the variables.
func Ignore() {
	for _, name := range []string{"HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy"} {
		if value, set := os.LookupEnv(name); set {
			_ = os.Unsetenv(name)
			defer os.Setenv(name, value)
		}
	}
	_, _ = http.ProxyFromEnvironment(&http.Request{URL: &url.URL{}})
}

// Config is the proxy for connections that leave the cluster. The zero value is the environment's proxy.
type Config struct {
	URL             string   `json:"url"` // without a login
	NoProxy         []string `json:"noProxy,omitempty"`
	CredentialsFile string   `json:"credentialsFile,omitempty"` // see ParseLogin; empty: the proxy wants none
}

// For returns the proxy for a request, or nil, as http.Transport.Proxy does. HTTPS_PROXY overrides c.
func (c Config) For(r *http.Request) (*url.URL, error) {
	if env := httpproxy.FromEnvironment(); c.URL == "" || env.HTTPSProxy != "" {
		return env.ProxyFunc()(r.URL)
	}
	address, err := c.withLogin()
	if err != nil {
		return nil, err
	}
	return (&httpproxy.Config{HTTPProxy: address, HTTPSProxy: address, NoProxy: strings.Join(c.NoProxy, ",")}).ProxyFunc()(r.URL)
}

// Client returns Go's default client with this proxy.
func (c Config) Client() *http.Client {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.Proxy = c.For
	return &http.Client{Transport: t}
}

// Environ returns the variables that make another program use the proxy, as KEY=VALUE; none for the zero
// Config. They contain the password, with no character that a shell or systemd would interpret.
func (c Config) Environ() (env []string, err error) {
	if c.URL == "" {
		return nil, nil
	}
	address, err := c.withLogin()
	if err != nil {
		return nil, err
	}
	for _, v := range [][2]string{{"HTTP_PROXY", address}, {"HTTPS_PROXY", address}, {"NO_PROXY", strings.Join(c.NoProxy, ",")}} {
		env = append(env, v[0]+"="+v[1], strings.ToLower(v[0])+"="+v[1]) // apt only reads lower case
	}
	return env, nil
}

func (c Config) withLogin() (string, error) {
	if c.CredentialsFile == "" {
		return c.URL, nil
	}
	text, err := os.ReadFile(c.CredentialsFile)
	if err != nil {
		return "", fmt.Errorf("proxy.credentialsFile: %w", err)
	}
	user, password, err := ParseLogin(text)
	if err != nil {
		return "", fmt.Errorf("proxy.credentialsFile: %s: %w", c.CredentialsFile, err)
	}
	return strings.Replace(c.URL, "://", "://"+Escape(user)+":"+Escape(password)+"@", 1), nil
}

// Escape returns a user or a password as Environ writes it.
func Escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// ParseLogin reads one line of USER:PASSWORD, as curl's --proxy-user takes it. Its errors quote nothing.
func ParseLogin(text []byte) (user, password string, err error) {
	line := strings.TrimSpace(lenient.Text(text))
	user, password, _ = strings.Cut(line, ":")
	switch {
	case strings.ContainsFunc(line, unicode.IsControl):
		return "", "", errors.New("it has several lines, or a control character: want one line, USER:PASSWORD")
	case strings.HasPrefix(password, "//") && strings.Contains(strings.ToLower(user), "http"):
		return "", "", errors.New("it has a URL: want only USER:PASSWORD, without percent-encoding")
	case user == "" || password == "":
		return "", "", errors.New("want one line, USER:PASSWORD")
	}
	return user, password, nil
}
