package command

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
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

// Func runs hactl with arguments and returns its stdout. Its error wraps an *exitcode.Error if the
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

// output runs a command. Its error wraps an *exitcode.Error, or is an *exec.ExitError if it ended without
// a word, as it does when it is killed.
func output(cmd *exec.Cmd) ([]byte, error) {
	cmd.Env = append(cmd.Environ(), errorsAsJSON)
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.Output()
	var ended *exec.ExitError
	if errors.As(err, &ended) && len(ended.Stderr) > 0 {
		return out, &failure{exitcode.Parse(ended.ExitCode(), ended.Stderr), ended.Stderr}
	}
	return out, err
}

// failure is the error of a command, with everything that it wrote to stderr.
type failure struct {
	error
	stderr []byte
}

func (f *failure) Unwrap() error { return f.error }

// Details returns the message of a Func's error on one line, after what the command printed before it,
// such as the findings of preflight. It is for display only.
func Details(err error) string {
	var words []string
	if f, ok := errors.AsType[*failure](err); ok {
		for line := range bytes.Lines(f.stderr) {
			if !json.Valid(line) {
				words = append(words, strings.Fields(string(line))...)
			}
		}
	}
	if message := strings.Fields(err.Error()); !slices.Equal(words, message) { // without JSON, they are the same
		words = append(words, message...)
	}
	return strings.Join(words, " ")
}
