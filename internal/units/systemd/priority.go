package systemd

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// Priority protects services from the pods on their machine. They get a slice of their own beside the
// kubelet's kubepods.slice, by drop-ins, so that their unit files stay the same.
type Priority struct {
	Services []string // empty: none has priority
	Memory   int64    // bytes of theirs that the kernel never reclaims
	// Heavy says that they can use all CPU time, as an API server can. The kubelet and its runtime then
	// get a share that they cannot take.
	Heavy bool
}

const (
	slice        = "hactl.slice"
	priorityFile = "50-hactl-priority.conf"
	// weight is ten times the default. The pods' CPU weight is about 40 for each core, and
	// their I/O weight is 100.
	weight = 1000
	// nodeWeight is the CPU weight of what starts pods beside heavy services: system.slice has the kubelet and the
	// runtime, and init.scope has systemd. A weight only counts among siblings, so one for the kubelet would not help.
	nodeWeight = weight / 2
)

// dropIns returns the files of p in dir, by path.
func (p Priority) dropIns(dir string) map[string]string {
	all := map[string]string{}
	for _, name := range p.Services {
		// A service is only protected as far as it asks for it, and its slice is.
		all[filepath.Join(dir, FileName(name)+".d", priorityFile)] = fmt.Sprintf("# %s\n\n[Service]\nSlice=%s\nMemoryMin=infinity\n", rendered, slice)
	}
	if len(all) > 0 {
		all[filepath.Join(dir, slice+".d", priorityFile)] = fmt.Sprintf(
			"# %s\n\n[Unit]\nDescription=hactl: the control plane\n\n[Slice]\nCPUWeight=%d\nIOWeight=%[2]d\nMemoryMin=%d\n", rendered, weight, p.Memory)
	}
	if len(all) > 0 && p.Heavy {
		for group, section := range map[string]string{"system.slice": "Slice", "init.scope": "Scope"} {
			all[filepath.Join(dir, group+".d", priorityFile)] = fmt.Sprintf("# %s\n\n[%s]\nCPUWeight=%d\n", rendered, section, nodeWeight)
		}
	}
	return all
}

// SetPriority makes p the machine's only Priority. A running service changes its slice when it restarts,
// so moves is first called for each that enters or leaves it.
func (m *Manager) SetPriority(ctx context.Context, p Priority, moves func(service string) error) error {
	if changed, err := p.install(UnitDir, moves); err != nil || !changed {
		return err
	}
	return m.reload(ctx)
}

func (p Priority) install(dir string, moves func(service string) error) (changed bool, err error) {
	want := p.dropIns(dir)
	paths, err := filepath.Glob(filepath.Join(dir, "*.d", priorityFile))
	if err != nil {
		return false, err
	}
	for _, path := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(paths, maps.Keys(want))))) {
		text, wanted := want[path]
		if have, err := os.ReadFile(path); err == nil && wanted && string(have) == text {
			continue
		}
		if unit := strings.TrimSuffix(filepath.Base(filepath.Dir(path)), ".d"); filepath.Ext(unit) == ".service" {
			if err := moves(unit); err != nil {
				return changed, err
			}
		}
		if changed = true; wanted {
			err = atomicfile.MkdirWrite(path, []byte(text), 0o644, 0o755)
		} else {
			err = os.Remove(path)
			_ = os.Remove(filepath.Dir(path)) // unless it has other drop-ins
		}
		if err != nil {
			return changed, err
		}
	}
	return changed, nil
}
