package kubeconfig

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
)

// update replaces the entries that old names by those for o and k, and returns the file's content.
// Without o.Path, no entry uses the forwarder.
func update(f *api.Config, old settings, o Options, k pki.Kubeconfig) ([]byte, error) {
	s := settingsOf(o, k.User)
	local := ""
	if u := f.AuthInfos[old.pluginUser()]; u != nil && u.Exec != nil && slices.Contains(u.Exec.Args, o.Path) {
		local = forwarderURL(f, old) // in a copy, or after a merge, that port is the original file's
	}
	written := map[string]bool{}
	put := func(name, server, user string) {
		cluster, context := entry(f.Clusters, name), entry(f.Contexts, name)
		cluster.Server, cluster.CertificateAuthorityData, context.Cluster, context.AuthInfo = server, k.CA, name, user
		written[name] = true
	}
	forwarded := func(name string) {
		if local == "" {
			local = "https://" + freeAddress(o.Path)
		}
		f.AuthInfos[s.pluginUser()] = &api.AuthInfo{Exec: plugin(o, s)}
		put(name, local, s.pluginUser())
	}
	delete(f.AuthInfos, old.certificateUser())
	delete(f.AuthInfos, old.pluginUser())
	f.AuthInfos[s.certificateUser()] = &api.AuthInfo{ClientCertificateData: k.Cert, ClientKeyData: k.Key}
	for _, m := range s.Masters {
		put(s.only(m), "https://"+m.Address, s.certificateUser())
	}
	switch {
	case o.Cluster.FrontDoor.Endpoint() != "":
		put(s.Cluster, "https://"+o.Cluster.EndpointAddress(config.Master{}), s.certificateUser())
		if s.hasSSH() {
			forwarded(s.viaSSH())
		}
	case len(s.Masters) == 0:
		put(s.Cluster, k.Server, s.certificateUser())
	case o.Path == "", len(s.Masters) == 1 && !s.hasSSH():
		put(s.Cluster, "https://"+s.Masters[0].Address, s.certificateUser())
	default:
		forwarded(s.Cluster)
	}
	for _, name := range old.names() {
		if !written[name] {
			delete(f.Clusters, name)
			delete(f.Contexts, name)
		}
	}
	if f.Contexts[f.CurrentContext] == nil {
		f.CurrentContext = s.Cluster
		if written[s.viaSSH()] && !accepts(o.Cluster.EndpointAddress(config.Master{})) {
			f.CurrentContext = s.viaSSH()
		}
	}
	raw, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	f.Extensions[extension] = &runtime.Unknown{Raw: raw, ContentType: runtime.ContentTypeJSON}
	return clientcmd.Write(*f)
}

// names returns those of the clusters and contexts that update may have written for s.
func (s settings) names() []string {
	names := []string{s.Cluster, s.viaSSH()}
	for _, m := range s.Masters {
		names = append(names, s.only(m))
	}
	return names
}

// foreignEntry returns one of the names if its cluster or context leads to another cluster than the last master's entry does.
// A merge causes that: of two entries with the same name, kubectl keeps the first.
func (s settings) foreignEntry(f *api.Config) string {
	names := s.names()
	own := f.Clusters[names[len(names)-1]]
	if own == nil {
		return ""
	}
	foreign := func(cluster string) bool {
		c := f.Clusters[cluster]
		ownCA := own.CertificateAuthorityData
		return c != nil && !bytes.Equal(c.CertificateAuthorityData, ownCA) && !shareCA(c.CertificateAuthorityData, ownCA)
	}
	for _, name := range names {
		context := f.Contexts[name]
		foreignContext := context != nil && foreign(context.Cluster)
		if foreign(name) || foreignContext {
			return name
		}
	}
	return ""
}

// accepts reports whether this machine can connect to an address.
func accepts(address string) bool {
	conn, err := net.DialTimeout("tcp", address, dialLimit)
	return err == nil && conn.Close() == nil
}

// entry returns the entry with the name, which it adds if need be.
func entry[T any](entries map[string]*T, name string) *T {
	if entries[name] == nil {
		entries[name] = new(T)
	}
	return entries[name]
}

func plugin(o Options, s settings) *api.ExecConfig {
	return &api.ExecConfig{
		APIVersion: credentialVersion, InteractiveMode: api.NeverExecInteractiveMode, ProvideClusterInfo: true,
		Command: command(o.hactl, o.Getenv("PATH")), Args: []string{Command, "credential", o.Path},
		InstallHint: "Put hactl into your PATH, or use one master: kubectl --context " + s.only(s.Masters[0]),
	}
}

// command is "hactl" if that finds the binary, which may then move within PATH; otherwise the binary's path.
func command(binary, path string) string {
	self, err := os.Stat(binary)
	if err != nil {
		return binary
	}
	for _, dir := range filepath.SplitList(path) {
		if found, err := os.Stat(filepath.Join(dir, "hactl")); err == nil {
			if filepath.IsAbs(dir) && os.SameFile(self, found) {
				return "hactl"
			}
			break
		}
	}
	return binary
}

// forwarderURL returns the server of the context that uses the plugin, or "".
func forwarderURL(f *api.Config, s settings) string {
	for _, name := range []string{s.Cluster, s.viaSSH()} {
		context, cluster := f.Contexts[name], f.Clusters[name]
		if context != nil && cluster != nil && context.AuthInfo == s.pluginUser() && loopback(cluster.Server) != "" {
			return cluster.Server
		}
	}
	return ""
}

// loopback returns host:port of a server's URL if the host is a loopback address, or "".
func loopback(server string) string {
	a, err := netip.ParseAddrPort(strings.TrimSuffix(strings.TrimPrefix(server, "https://"), "/"))
	if err != nil || !a.Addr().IsLoopback() {
		return ""
	}
	return a.String()
}

// The forwarders' ports are below NodePorts, and below the ephemeral ports of Linux and macOS.
const firstPort, ports = 20000, 10000

// freeAddress returns a loopback address that is derived from the file's path, and free now if any is.
func freeAddress(path string) (address string) {
	start := crc32.ChecksumIEEE([]byte(path)) % ports
	for i := range uint32(100) {
		address = fmt.Sprintf("127.0.0.1:%d", firstPort+(start+i)%ports)
		if l, err := net.Listen("tcp", address); err == nil {
			_ = l.Close()
			break
		}
	}
	return address
}
