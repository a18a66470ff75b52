package labdir

import (
	"slices"
	"testing"
)

// A lab's groups must be below the caller's own, or the lab would escape the caller's limits.
func TestOwnV1(t *testing.T) {
	const groups = `6:name=systemd:/session
5:freezer:/
4:memory:/jobs/7
3:cpu,cpuacct:/container/a
2:pids:/elsewhere
1:blkio:/
0::/session
`
	const mounts = `30 1 0:1 / /sys/fs/cgroup/systemd rw - cgroup cgroup rw,name=systemd
31 1 0:2 / /sys/fs/cgroup/freezer rw - cgroup cgroup rw,freezer
32 1 0:3 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory
33 1 0:4 /container /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct
34 1 0:5 /container /sys/fs/cgroup/pids rw - cgroup cgroup rw,pids
35 1 0:6 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw
`
	want := []string{"/sys/fs/cgroup/memory/jobs/7", "/sys/fs/cgroup/cpu,cpuacct/a"}
	if got := ownV1(groups, mounts); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
