package apply

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// checkSysctls refuses a name that a node's kernel does not have. Those of netfilter only appear with their modules.
func (r *run) checkSysctls(ctx context.Context, in *inspection) error {
	var paths []string
	for _, key := range slices.Sorted(maps.Keys(r.Cluster.TuningOf(in.of.Name).Sysctls)) {
		if path := config.SysctlPath(key); !strings.HasPrefix(path, "net/netfilter/") && !strings.HasPrefix(path, "net/bridge/") {
			paths = append(paths, "/proc/sys/"+path)
		}
	}
	if isNode := !in.of.Master || r.Cluster.MastersAreNodes(); !isNode || len(in.tasks) == 0 || len(paths) == 0 {
		return nil
	}
	missing, err := in.output(ctx, append([]string{"sh", "-c", `for p; do test -f "$p" || echo "$p"; done`, "sh"}, paths...)...)
	if err == nil && len(missing) > 0 {
		return exitcode.Errorf(exitcode.Usage, "sysctls: its kernel has no %s", strings.Join(strings.Fields(string(missing)), ", ")).
			WithHint("correct the name, which sysctl -a lists; or load its module at boot")
	}
	return err
}

// joinFlags returns those for hactl join on a worker. Its checks run before it knows the cluster's settings for its kubelet.
func (r *run) joinFlags(name string) []string {
	flags := slices.Concat(r.Flags.Join, r.Flags.Preflight)
	for _, waived := range [][2]string{{"failSwapOn", "Swap"}, {"failCgroupV1", "Cgroups"}} {
		if fails, set := r.Cluster.TuningOf(name).Kubelet[waived[0]].(bool); set && !fails {
			flags = append(flags, "--ignore-preflight="+waived[1])
		}
	}
	return flags
}
