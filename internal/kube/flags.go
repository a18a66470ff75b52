package kube

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// flags is a command line under construction, in the order in which its flags were first set.
type flags struct {
	names  []string
	values map[string]string
	second map[string]string // of the flags that are given twice
}

func (f *flags) set(name, value string) {
	if f.values == nil {
		f.values, f.second = map[string]string{}, map[string]string{}
	}
	if _, known := f.values[name]; !known {
		f.names = append(f.names, name)
	}
	f.values[name] = value
}

func (f *flags) list(name string, values ...string) { f.set(name, strings.Join(values, ",")) }
func (f *flags) bool(name string, value bool)       { f.set(name, strconv.FormatBool(value)) }
func (f *flags) int(name string, value int)         { f.set(name, strconv.Itoa(value)) }

func (f *flags) duration(name string, value time.Duration) { f.set(name, value.String()) }

// repeat gives a flag a second time, unless it has that value already.
func (f *flags) repeat(name, value string) {
	if f.values[name] != value {
		f.second[name] = value
	}
}

// argv returns program followed by all flags.
func (f *flags) argv(program string) []string {
	out := []string{program}
	for _, name := range f.names {
		out = append(out, "--"+name+"="+f.values[name])
		if value, twice := f.second[name]; twice {
			out = append(out, "--"+name+"="+value)
		}
	}
	return out
}

// strongCiphers are the TLS 1.2 suites with forward secrecy and authenticated encryption. Those
// of TLS 1.3 are all strong, and not configurable.
var strongCiphers = []string{
	"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
	"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
	"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
	"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
	"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
	"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
}

// tls sets the flags that are common to all components' HTTPS ports.
func (f *flags) tls() {
	f.set("tls-min-version", "VersionTLS12")
	f.list("tls-cipher-suites", strongCiphers...)
	f.bool("profiling", false)
}

// emulate makes a component keep to the APIs, features and stored formats of an older version; empty: its own.
func (f *flags) emulate(version string) {
	if version != "" {
		f.set(EmulateFlag, fmt.Sprintf("1.%d", config.Kubernetes{Version: version}.Minor()))
	}
}

// EmulateFlag is the flag for that.
const EmulateFlag = "emulated-version"

// host is one master's view of the cluster.
type host struct {
	layout.Layout
	cluster *config.Cluster
	master  config.Master
}

// on returns the view of the master with the given name.
func on(l layout.Layout, c *config.Cluster, master, component string) (host, error) {
	m, ok := c.MasterByName(master)
	if !ok {
		return host{}, fmt.Errorf("command line of %s: no master %q in the configuration", component, master)
	}
	return host{Layout: l, cluster: c, master: m}, nil
}

func (h host) program(name string) string { return filepath.Join(h.cluster.Kubernetes.BinDir, name) }

func (h host) pki(name string) string { return filepath.Join(h.PKI(), filepath.FromSlash(name)) }
