package images

import (
	"context"
	"io/fs"
	"os"
	"path"

	"github.com/hactl/hactl/test/programs"
)

// Cilium returns the images of Cilium's agent and operator. Their programs are unchanged, and the agent compiles
// its BPF programs with the release of clang that upstream uses. Envoy and the tools for debugging are missing.
func Cilium(ctx context.Context) ([]Image, error) {
	source, version, err := programs.CiliumSource(ctx)
	if err != nil {
		return nil, err
	}
	files, err := ciliumFiles(os.DirFS(source))
	if err != nil {
		return nil, err
	}
	const clang = "/usr/lib/llvm-19/bin/clang"
	agent := Image{
		Name: "quay.io/cilium/cilium:" + version, Files: files, Shell: true,
		Programs: map[string]Source{"/cni/loopback": From(programs.CNI, "loopback"), "/opt/cni/bin/cilium-cni": From(programs.Cilium, "cilium-cni")},
		Links:    map[string]string{"/usr/local/bin/clang": clang},
		Debian: Debian{
			Packages: []string{"bash", "clang-19", "iproute2", "ipset", "iptables", "util-linux"},
			Files: []string{
				"/bin/bash", "/bin/ip", "/usr/sbin/ipset", "/usr/bin/nsenter", clang,
				"/usr/sbin/xtables-nft-multi", "/usr/lib/*-linux-gnu/xtables", "/etc/protocols",
			},
		},
	}
	for _, name := range []string{"cilium-agent", "cilium-dbg", "cilium-health-responder", "cilium-mount", "cilium-sysctlfix"} {
		agent.Programs["/usr/bin/"+name] = From(programs.Cilium, name)
	}
	for _, name := range []string{"iptables", "iptables-restore", "iptables-save", "ip6tables", "ip6tables-restore", "ip6tables-save"} {
		agent.Links["/usr/sbin/"+name] = "xtables-nft-multi"
	}
	const operator = "cilium-operator-generic"
	return []Image{agent, {
		Name: "quay.io/cilium/operator-generic:" + version, Programs: map[string]Source{"/usr/bin/" + operator: From(programs.Cilium, operator)},
	}}, nil
}

// ciliumAgent keeps the agent from setting kernel.unprivileged_bpf_disabled and kernel.timer_migration, which
// belong to the whole machine. It goes on without them.
const ciliumAgent = `#!/bin/sh -e
mount -t tmpfs -o ro tmpfs /host/proc/sys/kernel
exec /usr/bin/cilium-agent "$@"
`

// ciliumFiles returns the scripts of the agent's image, and the source of its BPF programs.
func ciliumFiles(module fs.FS) (map[string]string, error) {
	places := map[string]string{}
	for _, script := range []string{"images/cilium/init-container.sh", "plugins/cilium-cni/install-plugin.sh", "plugins/cilium-cni/cni-uninstall.sh"} {
		places[script] = "/" + path.Base(script)
	}
	err := fs.WalkDir(module, "bpf", func(name string, d fs.DirEntry, err error) error {
		if name == "bpf/tests" {
			return fs.SkipDir
		}
		if err == nil && !d.IsDir() {
			places[name] = "/var/lib/cilium/" + name
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	files := map[string]string{"/usr/local/bin/cilium-agent": ciliumAgent}
	for name, place := range places {
		text, err := fs.ReadFile(module, name)
		if err != nil {
			return nil, err
		}
		files[place] = string(text)
	}
	return files, nil
}
