package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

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
	for _, m := range c.Masters {
		direct = append(direct, m.Address, m.SecondAddress)
	}
	for _, w := range c.Workers {
		direct = append(direct, w.Address, w.SecondAddress)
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
	switch {
	case p.URL == "" && (len(p.NoProxy) > 0 || p.CredentialsFile != "" || p.APIServer):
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
	for i, entry := range p.NoProxy {
		if !IsProxyException(entry) {
			k.bad(fmt.Sprintf("proxy.noProxy[%d]", i), entry, "must be one domain, address or range, such as example.com, 10.0.0.5 or 10.0.0.0/8")
		}
	}
}

// IsProxyException reports whether Go understands an entry of NO_PROXY. It would take any other for a name.
func IsProxyException(entry string) bool {
	if _, err := netip.ParsePrefix(entry); err == nil {
		return true
	}
	if host, port, err := net.SplitHostPort(entry); err == nil && isPort(port) {
		entry = host
	}
	return isHost(strings.TrimPrefix(entry, ".")) && !strings.Contains(entry, "%") && !strings.HasPrefix(entry, ".*")
}
