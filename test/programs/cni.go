package programs

import (
	"path"
	"path/filepath"
)

// CNI is the set of CNI plugins in the package hactl-node.
func CNI(root string) (Set, error) {
	const plugins = "github.com/containernetworking/plugins"
	module := filepath.Join(root, "deploy", "cni")
	version, err := required(module, plugins)
	set := Set{Name: "cni", Module: module, Version: version, LDFlags: "-X " + plugins + "/pkg/utils/buildversion.BuildVersion=" + version}
	for _, p := range []string{"main/bridge", "main/loopback", "ipam/host-local", "meta/portmap"} {
		set.Programs = append(set.Programs, Program{Name: path.Base(p), Package: plugins + "/plugins/" + p})
	}
	return set, err
}
