package command

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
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
	return func(ctx context.Context, args ...string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return runner{
			ownUnit: hasOwnUnit(underSystemd), unit: systemd.CommandUnit + strings.ToLower(rand.Text()), nice: "19", stop: os.Kill, properties: properties,
			always: []string{"--property=IOSchedulingClass=idle", "--property=RuntimeMaxSec=" + strconv.Itoa(int(limit.Seconds()))},
		}.run(ctx, args)
	}
}

// Service is like Hactl for a command that must keep up with the cluster, and that runs until ctx ends. Its unit
// has a fixed name, so that one which an earlier agent has left behind is found.
func Service(underSystemd bool, name string, properties func(self string, args []string) ([]string, error)) Func {
	r := runner{
		ownUnit: hasOwnUnit(underSystemd), unit: systemd.CommandUnit + name, nice: "0", stop: syscall.SIGTERM, properties: properties,
		always: []string{"--property=TimeoutStopSec=5"},
	}
	return func(ctx context.Context, args ...string) ([]byte, error) {
		if r.ownUnit { // the unit would outlive systemd-run. Stopping one that does not exist is an error, but harmless.
			_ = exec.CommandContext(ctx, "systemctl", "stop", r.unit).Run()
			defer context.AfterFunc(ctx, func() { _ = exec.Command("systemctl", "stop", "--no-block", r.unit).Run() })()
		}
		return r.run(ctx, args)
	}
}

func hasOwnUnit(underSystemd bool) bool { return underSystemd && os.Getenv("INVOCATION_ID") != "" }

// runner says how a command runs.
type runner struct {
	ownUnit    bool
	unit       string
	always     []string // the unit's properties, besides those for the command
	properties func(self string, args []string) ([]string, error)
	nice       string    // without a unit
	stop       os.Signal // the same
}

func (r runner) run(ctx context.Context, args []string) ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if !r.ownUnit {
		cmd := exec.CommandContext(ctx, "nice", append([]string{"-n", r.nice, self}, args...)...)
		cmd.Cancel = func() error { return cmd.Process.Signal(r.stop) }
		return output(cmd)
	}
	more, err := r.properties(self, args)
	if err != nil {
		return nil, err
	}
	run := slices.Concat([]string{
		"--quiet", "--collect", "--wait", "--unit=" + r.unit, "--description=hactl " + strings.Join(args[:2], " "), "--setenv=" + errorsAsJSON,
	}, r.always, more, []string{self}, args)
	if systemd.SELinux("") {
		return throughFiles(ctx, layout.Layout{}.Run(), run)
	}
	return output(exec.CommandContext(ctx, "systemd-run", append([]string{"--pipe"}, run...)...))
}

// throughFiles runs systemd-run, and collects the unit's output in temporary files below dir. With --pipe it
// would send its pipes over D-Bus, and Red Hat's SELinux policy lets neither the bus nor systemd use a
// service's pipes.
func throughFiles(ctx context.Context, dir string, run []string) ([]byte, error) {
	dir, err := os.MkdirTemp(dir, "command-")
	if err != nil {
		return nil, err
	}
	stdout, stderr := filepath.Join(dir, "stdout"), filepath.Join(dir, "stderr")
	defer func() { _, _, _ = os.Remove(stdout), os.Remove(stderr), os.Remove(dir) }()
	if err := errors.Join(os.WriteFile(stdout, nil, 0o600), os.WriteFile(stderr, nil, 0o600)); err != nil {
		return nil, err
	}
	files := []string{"--property=StandardOutput=append:" + stdout, "--property=StandardError=append:" + stderr}
	_, err = exec.CommandContext(ctx, "systemd-run", append(files, run...)...).Output()
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		said, _ := os.ReadFile(stderr) // without it, the exit status is the error
		ended.Stderr = append(ended.Stderr, said...)
	}
	out, unread := os.ReadFile(stdout)
	return out, cmp.Or(explained(err), unread)
}

// errorsAsJSON makes hactl print its error in the form that exitcode.Parse reads.
const errorsAsJSON = exitcode.FormatEnv + "=json"

// output runs a command. Its error wraps an *exitcode.Error, or is an *exec.ExitError if it ended without
// a word, as it does when it is killed.
func output(cmd *exec.Cmd) ([]byte, error) {
	cmd.Env = append(cmd.Environ(), errorsAsJSON)
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.Output()
	return out, explained(err)
}

// explained replaces an exit status by the error that the command has printed, if any.
func explained(err error) error {
	if ended, ok := errors.AsType[*exec.ExitError](err); ok && len(ended.Stderr) > 0 {
		return &failure{exitcode.Parse(ended.ExitCode(), ended.Stderr), ended.Stderr}
	}
	return err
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
