package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/config/layout"
)

// Proxy is the HTTP proxy through which the machines get images and downloads.
type Proxy struct {
	URL             string   `yaml:"url,omitempty"`             // http://HOST:PORT; empty: there is none
	NoProxy         []string `yaml:"noProxy,omitempty"`         // domains, addresses and ranges, besides the cluster's own
	CredentialsFile string   `yaml:"credentialsFile,omitempty"` // one line, USER:PASSWORD
	APIServer       bool     `yaml:"apiServer,omitempty"`       // the API servers use it, too
}

// ProxyConfig returns the proxy, with the cluster's own addresses and names among its exceptions.
func (c *Cluster) ProxyConfig() proxy.Config {
	if c.Proxy.URL == "" {
		return proxy.Config{}
	}
	direct := []string{"localhost", "127.0.0.1", "::1", ".svc", "." + c.Kubernetes.ClusterDomain, c.FrontDoor.Host}
	for _, a := range c.FrontDoor.VIPs() {
		direct = append(direct, a.String())
	}
	for _, r := range slices.Concat(c.Kubernetes.PodRanges(), c.Kubernetes.ServiceRanges()) {
		direct = append(direct, r.String())
	}
	for _, m := range c.machines() {
		direct = append(direct, m.address, m.second)
	}
	for _, name := range c.Proxy.NoProxy {
		direct = append(direct, strings.TrimPrefix(name, "*")) // apt and dnf know no wildcard
	}
	slices.Sort(direct) // another order in the file must not restart containerd
	direct = slices.DeleteFunc(slices.Compact(direct), func(s string) bool { return s == "" })
	return proxy.Config{URL: strings.TrimSuffix(c.Proxy.URL, "/"), NoProxy: direct, CredentialsFile: OnMachine(c.Proxy.CredentialsFile)}
}

// OnMachine returns where a machine has a file that proxy or images names. A relative path begins at the
// directory of cluster.yaml.
func OnMachine(file string) string {
	if file == "" || filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(filepath.Dir(layout.Layout{}.ConfigFile()), file)
}

func (k *checker) proxy(p Proxy) {
	u, err := url.Parse(strings.TrimSuffix(p.URL, "/"))
	switch needsURL := len(p.NoProxy) > 0 || p.CredentialsFile != "" || p.APIServer; {
	case p.URL == "" && needsURL:
		k.bad("proxy.url", "", "missing: the proxy, as http://HOST:PORT")
	case p.URL == "":
	case strings.Contains(p.URL, "@"): // the value is not printed
		k.bad("proxy.url", "", "must not contain a login, which every node could read: put USER:PASSWORD into a file, and name that in proxy.credentialsFile")
	case err != nil || !isServer(u) || u.Port() == "" || u.Path != "" || strings.ContainsAny(p.URL, "?#%"): // programs differ in the default port
		k.bad("proxy.url", p.URL, "must be http://HOST:PORT, or https://HOST:PORT for a proxy that itself has TLS")
	}
	if p.APIServer && p.CredentialsFile != "" {
		k.bad("proxy.apiServer", true, "does not go with proxy.credentialsFile: every user of a master could read the password in the API server's unit")
	}
	k.exceptions(p, func(entry string) bool { // Unusable is stricter
		return IsProxyException(entry) || isHost(strings.TrimPrefix(exceptionHost(entry), "."))
	})
}

func (k *checker) exceptions(p Proxy, valid func(entry string) bool) {
	for i, entry := range p.NoProxy {
		switch path := fmt.Sprintf("proxy.noProxy[%d]", i); {
		case entry == "*":
			k.bad(path, entry, "nothing would use the proxy: remove this entry, or all of proxy")
		case !valid(entry):
			k.bad(path, entry, "must be one domain, address or range, such as example.com, 10.0.0.5 or 10.0.0.0/8")
		}
	}
}

// IsProxyException reports whether an entry of NO_PROXY can match a server. Go takes all that it does not understand for a name.
func IsProxyException(entry string) bool {
	if _, err := netip.ParsePrefix(entry); err == nil {
		return true
	}
	host := exceptionHost(entry)
	if star, domain, _ := strings.Cut(host, "."); star == "" || star == "*" {
		return isReachable(domain) && net.ParseIP(domain) == nil
	}
	return isReachable(host) && !strings.Contains(host, "%")
}

func exceptionHost(entry string) string {
	if host, port, err := net.SplitHostPort(entry); err == nil && isPort(port) {
		return host
	}
	return entry
}

var (
	// addressPattern matches ways to write several addresses that pass for DNS names: 10.0.0.1-10.0.0.9 and 10.0.x.x.
	addressPattern = regexp.MustCompile(`^\d+\.[\d.xX-]+$`)
	// addressWildcard matches 10.* and 192.168.*.*, as browsers and Java take them.
	addressWildcard = regexp.MustCompile(`^((?:\d+\.){1,3})\*(?:\.\*){0,2}$`)
	// wrappedHost matches a URL without a path, and an IPv6 address in brackets.
	wrappedHost = regexp.MustCompile(`^https?://([^/@]+)/?$|^\[([^\]]+)\]$`)
)

// isReachable reports whether a client could connect to host. Resolvers take more names than certificates do.
func isReachable(host string) bool {
	name := strings.ReplaceAll(strings.TrimSuffix(host, "."), "_", "a")
	isName := isHost(name) && !strings.HasPrefix(name, "*") && !addressPattern.MatchString(name)
	return net.ParseIP(host) != nil || isName
}

// splitExceptions returns one entry of NO_PROXY for each exception in texts, which may be copied from other programs.
func splitExceptions(texts []string) (entries []string) {
	for entry := range strings.FieldsFuncSeq(strings.Join(texts, ","), func(r rune) bool { return strings.ContainsRune(",;|", r) || unicode.IsSpace(r) }) {
		if m := addressWildcard.FindStringSubmatch(entry); m != nil {
			octets := strings.Count(m[1], ".")
			entry = fmt.Sprintf("%s%s0/%d", m[1], strings.Repeat("0.", 3-octets), 8*octets)
		}
		if name, absolute := strings.CutSuffix(entry, "."); absolute && IsProxyException(name) { // with the dot, it would match no usual URL
			entry = name
		}
		entries = append(entries, wrappedHost.ReplaceAllString(entry, "$1$2"))
	}
	return entries
}
