package programs

import "path/filepath"

// Containerd is containerd 2, which Debian does not have. Only the tests on a virtual machine need it.
func Containerd(root string) (Set, error) {
	const containerd = "github.com/containerd/containerd/v2"
	module := filepath.Join(root, "test", "containerd")
	version, err := required(module, containerd)
	set := Set{
		Name: "containerd", Module: module, Version: version,
		Tags:    "grpcnotrace,no_btrfs,no_devmapper,no_zfs,urfave_cli_no_docs",
		LDFlags: "-X " + containerd + "/version.Version=" + version,
	}
	for _, name := range []string{"containerd", "containerd-shim-runc-v2", "ctr"} {
		set.Programs = append(set.Programs, Program{Name: name, Package: containerd + "/cmd/" + name})
	}
	return set, err
}
