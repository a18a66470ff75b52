package command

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

// limit is how long a hactl command may run.
const limit = 2 * time.Hour

// Func runs hactl with arguments and returns its stdout. Its error is an *exitcode.Error if the
// command has said why it failed.
type Func func(ctx context.Context, args ...string) ([]byte, error)

// Hactl returns a function that runs a hactl command at the lowest priority and returns its
// output. Under systemd the command gets its own unit, because the agent's may write only few
// directories, and is the last to be killed when memory runs out. properties are the unit's further
// properties.
func Hactl(underSystemd bool, properties func(self string, args []string) ([]string, error)) Func {
	ownUnit := underSystemd && os.Getenv("INVOCATION_ID") != ""
	return func(ctx context.Context, args ...string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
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
			"--setenv=" + errorsAsJSON, "--property=IOSchedulingClass=idle", "--property=RuntimeMaxSec=" + strconv.Itoa(int(limit.Seconds())),
		}, more, []string{self}, args)...))
	}
}

// errorsAsJSON makes hactl print its error in the form that exitcode.Parse reads.
const errorsAsJSON = exitcode.FormatEnv + "=json"

// output runs a command. Its error is an *exitcode.Error, or an *exec.ExitError if it ended without
// a word, as it does when it is killed.
func output(cmd *exec.Cmd) ([]byte, error) {
	cmd.Env = append(cmd.Environ(), errorsAsJSON)
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.Output()
	var ended *exec.ExitError
	if errors.As(err, &ended) && len(ended.Stderr) > 0 {
		return out, exitcode.Parse(ended.ExitCode(), ended.Stderr)
	}
	return out, err
}
