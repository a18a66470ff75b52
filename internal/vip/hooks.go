package vip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/plain"
)

// Hooks are commands that tell a cloud or a router where the addresses are.
// Release follows every lease in which Take has run, also if it failed, or its process was killed.
type Hooks struct {
	Take, Release []string
	Timeout       time.Duration // for one run, after which its process group is killed
	Repeat        bool          // Take runs again and again during a lease
	// PendingFile is a file that has the token from the start of Take to the end of Release.
	PendingFile string
}

// errHook is wrapped by the error of a hook.
var errHook = errors.New("hook")

// hookRunner runs one hook at a time.
type hookRunner struct {
	Hooks
	addresses, master string
	log               *slog.Logger
	busy              chan struct{} // full while a hook runs
}

// take runs the hook. repeat says that it has already succeeded with that token.
func (h *hookRunner) take(ctx context.Context, token int64, repeat bool) error {
	if len(h.Take) == 0 {
		return nil
	}
	select {
	case h.busy <- struct{}{}:
		defer func() { <-h.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	text := strconv.FormatInt(token, 10)
	if !repeat {
		if err := atomicfile.Write(h.PendingFile, []byte(text), 0o600); err != nil {
			return err
		}
	}
	return h.run(ctx, "take", h.Take, text, repeat)
}

// release runs the hook if it is owed. A failure is only logged: the next holder's hook must be able to
// take the address from a dead master anyway.
func (h *hookRunner) release(ctx context.Context) {
	h.busy <- struct{}{}
	defer func() { <-h.busy }()
	token, err := os.ReadFile(h.PendingFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil && len(h.Release) > 0 {
		err = h.run(ctx, "release", h.Release, string(token), false)
	}
	if ctx.Err() != nil {
		return // it is still owed
	}
	if err = errors.Join(err, os.Remove(h.PendingFile)); err != nil {
		h.log.Error("the virtual IP may still be routed to this master", "err", err)
	}
}

func (h *hookRunner) run(ctx context.Context, name string, command []string, token string, repeat bool) error {
	deadline := time.Now().Add(h.Timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "HACTL_VIP="+h.addresses, "HACTL_VIP_MASTER="+h.master, "HACTL_VIP_TOKEN="+token,
		"HACTL_VIP_DEADLINE="+strconv.FormatInt(deadline.Unix(), 10), "HACTL_VIP_REPEAT="+strconv.FormatBool(repeat))
	var output tail
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 100 * time.Millisecond
	switch err := cmd.Run(); {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		if !repeat {
			h.log.Info("a hook has run", "hook", name, "token", token)
		}
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("%s %w: killed after %v: %s", name, errHook, h.Timeout, output.String())
	default:
		return fmt.Errorf("%s %w: %w: %s", name, errHook, err, output.String())
	}
}

// tail keeps the end of a hook's output.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-300):]
	return len(p), nil
}

func (t *tail) String() string { return plain.Text(string(bytes.Join(bytes.Fields(*t), []byte(" ")))) }
