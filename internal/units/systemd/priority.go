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
	Cores    int      // of the machine
}

const (
	slice        = "hactl.slice"
	priorityFile = "50-hactl-priority.conf"
	// maxWeight is ten times the default, which system.slice has, and the pods for I/O.
	maxWeight = 1000
)

// cpuWeight grows with the cores, as the pods' does, which is about 40 for each. An API server can use up a
// small machine. With more weight there, it would starve the kubelet, the runtime and the pod network.
func (p Priority) cpuWeight() int { return min(100*max(p.Cores, 2), maxWeight) }

// dropIns returns the files of p in dir, by path.
func (p Priority) dropIns(dir string) map[string]string {
	all := map[string]string{}
	for _, name := range p.Services {
		// A service is only protected as far as it asks for it, and its slice is.
		all[filepath.Join(dir, FileName(name)+".d", priorityFile)] = fmt.Sprintf("# %s\n\n[Service]\nSlice=%s\nMemoryMin=infinity\n", rendered, slice)
	}
	if len(all) > 0 {
		all[filepath.Join(dir, slice+".d", priorityFile)] = fmt.Sprintf(
			"# %s\n\n[Unit]\nDescription=hactl: the control plane\n\n[Slice]\nCPUWeight=%d\nIOWeight=%d\nMemoryMin=%d\n",
			rendered, p.cpuWeight(), maxWeight, p.Memory)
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
		if unit := strings.TrimSuffix(filepath.Base(filepath.Dir(path)), ".d"); unit != slice {
			if err := moves(unit); err != nil {
				return changed, err
			}
		}
		changed = true
		if wanted {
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
