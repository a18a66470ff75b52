package plan

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// isProxyVariable reports whether kubeadm copies a variable from its own environment into the manifests.
func isProxyVariable(name string) bool { return strings.HasSuffix(strings.ToLower(name), "_proxy") }

// variable returns the value of a proxy's variable, as Go reads it: the name in upper case comes first.
func (p Pod) variable(name string) string {
	values := map[string]string{}
	for _, env := range p.Spec.Containers[0].Env {
		values[env.Name] = env.Value
	}
	return cmp.Or(values[name], values[strings.ToLower(name)])
}

// proxy keeps the API servers' proxy, through which they may reach an OIDC issuer or webhooks. They only use
// HTTPS for that, and the other components only connect to the API servers. The masters' exceptions may differ, since
// each has those of the shell in which kubeadm ran.
func (p *Plan) proxy(masters []master) {
	var addresses, exceptions []string
	for _, m := range masters {
		list := strings.Fields(strings.ReplaceAll(m[APIServer].variable("NO_PROXY"), ",", " "))
		if address := m[APIServer].variable("HTTPS_PROXY"); address != "" && !slices.Contains(list, "*") {
			addresses, exceptions = append(addresses, proxyURL(address)), append(exceptions, list...)
		}
	}
	c := p.Cluster
	switch { // an address may contain a password, and is never printed
	case len(addresses) == 0:
	case slices.Contains(addresses, "") && c.APIServer.OIDC == nil && !callsOut(c.APIServer.ExtraArgs):
		p.Differs("The API servers no longer use their proxy, because it needs a login or is no HTTP proxy. " +
			"Webhooks outside the cluster must be reachable without it.")
	case slices.Contains(addresses, ""):
		p.Refuse("let them reach these servers directly, or through an HTTP proxy without a login",
			"the API servers may need their proxy for an OIDC issuer or a webhook, but it needs a login or is no HTTP proxy")
	case len(slices.Compact(slices.Clone(addresses))) > 1:
		p.Refuse("make their manifests alike: hactl has one configuration for all masters", "the API servers differ in HTTPS_PROXY")
	default:
		c.Proxy = config.Proxy{URL: addresses[0], APIServer: true}
		for _, entry := range slices.Compact(slices.Sorted(slices.Values(exceptions))) {
			if config.IsProxyException(entry) {
				c.Proxy.NoProxy = append(c.Proxy.NoProxy, entry)
			} else {
				p.Differs("proxy.noProxy lacks %q, which is no domain, address or range.", entry)
			}
		}
		p.Differs("All API servers use the proxy %s, and so do hactl's downloads and backups to S3.", c.Proxy.URL)
	}
}

// proxyURL completes the value of HTTPS_PROXY as Go does. It returns "" if proxy.url cannot express the value.
func proxyURL(value string) string {
	if !strings.Contains(value, "://") {
		value = "http://" + value
	}
	u, err := url.Parse(value)
	if err != nil || strings.Contains(value, "@") || u.Hostname() == "" {
		return ""
	}
	port, known := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	if !known {
		return ""
	}
	return u.Scheme + "://" + net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
}

// callsOut reports whether an API server with these flags may connect to a server that a file names.
func callsOut(args map[string]string) bool {
	return slices.ContainsFunc([]string{
		"authentication-config", "authentication-token-webhook-config-file", "authorization-config",
		"authorization-webhook-config-file", "audit-webhook-config-file", "admission-control-config-file",
	}, func(name string) bool { return args[name] != "" })
}
