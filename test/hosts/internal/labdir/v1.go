package labdir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// OwnV1 returns the directories of the caller's groups in the machine's cgroup v1 hierarchies. A lab
// makes its groups below these, so that the caller's limits apply to it.
func OwnV1() ([]string, error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	return ownV1(string(groups), string(mounts)), err
}

func ownV1(groups, mountinfo string) (dirs []string) {
	for line := range strings.Lines(groups) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		// A process that the v1 freezer holds would survive a power cut.
		if len(f) != 3 || f[1] == "" || f[1] == "freezer" || strings.HasPrefix(f[1], "name=") {
			continue
		}
		controller, _, _ := strings.Cut(f[1], ",")
		for mount := range strings.Lines(mountinfo) {
			before, after, _ := strings.Cut(mount, " - ")
			where, kind := strings.Fields(before), strings.Fields(after)
			if len(where) < 5 || len(kind) < 3 || kind[0] != "cgroup" || !slices.Contains(strings.Split(kind[2], ","), controller) {
				continue
			}
			if below, err := filepath.Rel(where[3], f[2]); err == nil && filepath.IsLocal(below) {
				dirs = append(dirs, filepath.Join(where[4], below))
				break
			}
		}
	}
	return dirs
}

// MakeV1 makes g, a group of a v1 hierarchy whose parent exists. It gets its parent's CPUs and memory
// nodes, without which it could have no process, and the given weight.
func (g Cgroup) MakeV1(cpuShares string) error {
	if err := g.Make(); err != nil {
		return err
	}
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		if value, err := os.ReadFile(filepath.Join(filepath.Dir(string(g)), name)); err == nil {
			if err := g.write(name, string(value)); err != nil {
				return err
			}
		}
	}
	if err := g.write("cpu.shares", cpuShares); !os.IsNotExist(err) {
		return err
	}
	return nil
}
