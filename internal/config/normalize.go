package config

import (
	"net"
	"net/url"
	"regexp"
	"strings"
)

// apiRoot matches the root of a registry's API, which containerd's own files have in place of the registry.
var apiRoot = regexp.MustCompile(`^((?:https?://)?[^/]+)/v2/?$`)

// normalize rewrites values that can only mean one thing into the form that every release reads. It changes
// no value that has this form already.
func (c *Cluster) normalize() {
	c.Kubernetes.TrimRanges()
	b := &c.Etcd.Backup
	for i, to := range b.To {
		if dir, ok := strings.CutPrefix(to, "file:///"); ok {
			b.To[i] = "dir:///" + dir
		} else if strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "//") { // that may be a server's share
			b.To[i] = (&url.URL{Scheme: "dir", Path: to}).String()
		}
	}
	b.S3.Endpoint = withScheme("https", b.S3.Endpoint)
	for _, proxy := range []*string{&c.Proxy.URL, &b.S3.Proxy} {
		if _, port, _ := net.SplitHostPort(*proxy); isPort(port) {
			*proxy = withScheme("http", *proxy)
		}
	}
	c.Proxy.NoProxy = splitExceptions(c.Proxy.NoProxy)
	c.Images.Mirror = apiRoot.ReplaceAllString(c.Images.Mirror, "$1")
	for _, mirrors := range c.Images.Mirrors {
		for i, mirror := range mirrors {
			mirrors[i] = apiRoot.ReplaceAllString(mirror, "$1")
		}
	}
}

// withScheme completes an address that has no scheme.
func withScheme(scheme, address string) string {
	if address == "" || strings.Contains(address, ":/") {
		return address
	}
	return scheme + "://" + address
}
