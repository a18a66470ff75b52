package programs

import (
	"context"
	"path/filepath"
	"strings"
)

const cilium = "github.com/cilium/cilium"

// Cilium is the set of programs in the lab's images of Cilium, under their names there. CI does not build it.
func Cilium(root string) (Set, error) {
	module := filepath.Join(root, "test", "images", "cilium")
	version, err := required(module, cilium)
	return Set{
		Name: "cilium", Module: module, Version: version,
		Tags:    "osusergo,ipam_provider_operator,grpcnotrace",
		LDFlags: "-X '" + cilium + "/pkg/version.ciliumVersion=" + strings.TrimPrefix(version, "v") + " lab undated'", // with commit and date
		// Like Collector, it is not optimized, which saves minutes.
		Flags: []string{"-gcflags=all=" + unoptimized, "-gcflags=std=" + noDebugInfo},
		Programs: []Program{
			{Name: "cilium-agent", Package: cilium + "/daemon"},
			{Name: "cilium-operator-generic", Package: cilium + "/operator"},
			{Name: "cilium-cni", Package: cilium + "/plugins/cilium-cni"},
			{Name: "cilium-dbg", Package: cilium + "/cilium-dbg"},
			{Name: "cilium-health-responder", Package: cilium + "/cilium-health/responder"},
			{Name: "cilium-mount", Package: cilium + "/tools/mount"},
			{Name: "cilium-sysctlfix", Package: cilium + "/tools/sysctlfix"},
		},
	}, err
}

// CiliumSource returns the directory of Cilium's module, which also has its chart and its BPF programs, and its version.
func CiliumSource(ctx context.Context) (dir, version string, err error) {
	return source(ctx, Cilium, cilium)
}
