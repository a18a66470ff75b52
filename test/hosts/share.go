package hosts

import (
	"os"
	"path/filepath"
	"strconv"
)

// ShareCPU lets this process compete for the CPUs on a par with the hosts, until leave is called, which
// must be before Down. In a lab with CgroupV1, busy hosts otherwise leave it a sixteenth, and a client in
// it would measure its own delays.
func (l *Lab) ShareCPU() (leave func() error, err error) {
	enter := func(group string) error {
		return os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(os.Getpid())), 0o644)
	}
	for _, own := range l.state.V1 {
		if _, err := os.Stat(filepath.Join(own, "cpu.shares")); err == nil {
			return func() error { return enter(own) }, enter(filepath.Join(own, l.state.Cgroup))
		}
	}
	return func() error { return nil }, nil
}
