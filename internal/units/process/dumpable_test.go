package process

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// concealer prints whether its child can look into it, before and after SetUndumpable.
func concealer() error {
	open := func() bool { return exec.Command("readlink", fmt.Sprintf("/proc/%d/root", os.Getpid())).Run() == nil }
	before := open()
	err := SetUndumpable()
	_, own := os.Stat("/proc/self/fd/1")
	fmt.Printf("before: %v, after: %v, to itself: %v", before, open(), own == nil)
	return err
}

func TestConcealClosesAProcessToItsUser(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe")
	cmd.Env, cmd.Dir = append(os.Environ(), roleEnv+"=concealer"), "/"
	if os.Geteuid() == 0 { // root's capabilities open every process
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	out, err := cmd.Output()
	if want := "before: true, after: false, to itself: true"; err != nil || string(out) != want {
		t.Errorf("it is open %s (%v), want %s", out, err, want)
	}
}
