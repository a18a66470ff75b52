package process

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// Identity identifies a process uniquely, now and later.
type Identity struct {
	Host  string // identifies the machine's boot and the PID namespace
	PID   int
	Start uint64 // when the process started, in clock ticks since the boot
}

// Self returns the calling process's identity.
func Self() (Identity, error) {
	host, err := hostIdentity()
	if err != nil {
		return Identity{}, err
	}
	s, err := readStat(os.Getpid())
	if err != nil {
		return Identity{}, fmt.Errorf("read own start time: %w", err)
	}
	return Identity{Host: host, PID: s.PID, Start: s.Start}, nil
}

func hostIdentity() (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	ns, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return "", fmt.Errorf("read pid namespace: %w", err)
	}
	return strings.TrimSpace(string(boot)) + "/" + ns, nil
}

// Alive reports whether the process is alive. It returns true for processes on other hosts or
// in other PID namespaces, because it cannot know.
func (id Identity) Alive() bool {
	host, err := hostIdentity()
	if err != nil || host != id.Host {
		return true
	}
	s, err := readStat(id.PID)
	if err != nil { // /proc may hide it
		return id.PID > 0 && !errors.Is(syscall.Kill(id.PID, 0), syscall.ESRCH)
	}
	return s.live() && s.Start == id.Start
}
