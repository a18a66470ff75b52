package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/units/systemd"
)

// commandLimit is how long a hactl command may run.
const commandLimit = 2 * time.Hour

// runHactl returns a function that runs a hactl command at the lowest priority and returns its
// output. Under systemd the command gets its own unit, because the agent's may write only few
// folders, and is the last to be killed when memory runs out. properties are the unit's further
// properties.
func (a *Agent) runHactl(properties func(self string, args []string) ([]string, error)) func(ctx context.Context, args ...string) ([]byte, error) {
	ownUnit := a.cfg.Layout.Root == "" && os.Getenv("INVOCATION_ID") != ""
	return func(ctx context.Context, args ...string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, commandLimit)
		defer cancel()
		self, err := os.Executable()
		if err != nil {
			return nil, err
		}
		if !ownUnit {
			return output(exec.CommandContext(ctx, "nice", append([]string{"-n", "19", self}, args...)...))
		}
		more, err := properties(self, args)
		if err != nil {
			return nil, err
		}
		return output(exec.CommandContext(ctx, "systemd-run", slices.Concat([]string{
			"--quiet", "--collect", "--wait", "--pipe", "--unit=" + systemd.CommandUnit + strings.ToLower(rand.Text()), "--description=hactl " + strings.Join(args[:2], " "),
			"--property=IOSchedulingClass=idle", "--property=RuntimeMaxSec=" + strconv.Itoa(int(commandLimit.Seconds())),
		}, more, []string{self}, args)...))
	}
}

func output(cmd *exec.Cmd) ([]byte, error) {
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.Output()
	var ended *exec.ExitError
	if errors.As(err, &ended) && len(ended.Stderr) > 0 {
		return out, said(string(ended.Stderr))
	}
	return out, err
}

// said is the error that a hactl command printed (see exitcode.Print).
func said(stderr string) error {
	text, hint, _ := strings.Cut("\n"+strings.TrimSpace(stderr), "\ntry: ")
	return exitcode.Errorf(exitcode.Failed, "%s", strings.TrimPrefix(strings.TrimSpace(text), "hactl: ")).WithHint("%s", hint)
}
