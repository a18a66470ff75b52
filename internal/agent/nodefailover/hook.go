package nodefailover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// hookTimeout limits a run of the hook. A management controller can take half a minute.
const hookTimeout = time.Minute

// runHook returns nil if the hook says that the node's power is off.
func runHook(ctx context.Context, command []string, node, address string) error {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "HACTL_NODE="+node, "HACTL_NODE_ADDRESS="+address)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 100 * time.Millisecond
	out, err := cmd.CombinedOutput()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return fmt.Errorf("fenceHook: %w: %s", errors.Join(err, ctx.Err()), strings.Join(strings.Fields(string(out[max(0, len(out)-300):])), " "))
}
