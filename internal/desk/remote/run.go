package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Command is a program to run as root.
type Command struct {
	Args []string
	// Stdin is its input. Without it, the command gets Secret, and SIGTERM when the connection or ctx ends.
	Stdin          io.Reader
	Secret         string    // one line
	Stdout, Stderr io.Writer // nil: discarded
	// Lease, for a command without Stdin, ends it when the machine has not heard from this process for so long: sshd
	// may take hours to notice a connection that was lost silently. 0: it waits for sshd.
	Lease time.Duration
	// Outlives makes a command without Stdin and Lease go on when the connection is lost, or when ctx ends with the
	// exit code Unreachable.
	Outlives bool
	// Scratch, for a command that Outlives, names a directory on the machine; empty: none. The command waits for the
	// flock on the directory, holds it, and gets SIGTERM if the directory is removed.
	Scratch string
	// Urgent makes a short command pass those that wait for their turn on this machine.
	Urgent bool
}

// interruptWait is how long ssh may take to deliver the interruption of a command that would outlive it.
const interruptWait = 5 * time.Second

// Run runs c. It returns an *ExitError if c fails, and otherwise an error that wraps ErrUnreachable
// or ErrLogin. After ErrUnreachable, c may or may not have run.
func (h *Host) Run(ctx context.Context, c Command) error {
	lane := h.running
	if c.Urgent {
		lane = h.urgent
	}
	select {
	case lane <- struct{}{}:
		defer func() { <-lane }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	conn, err := h.connect(ctx)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if strings.Contains(c.Secret, "\n") {
		return errors.New("a secret must be one line")
	}
	script, input := direct, io.MultiReader(strings.NewReader(conn.input+mark+"\n"), c.Stdin)
	if c.Stdin == nil {
		script, input = tethered(c.Lease), strings.NewReader(conn.input+mark+"\n"+c.Secret+"\n")
	}
	life, end := ctx, func() {}
	if c.Outlives {
		script = outliving(c.Scratch)
		life, end = context.WithCancel(context.WithoutCancel(ctx))
	}
	defer end()
	cmd := h.ssh(life, false, shared, commandLine(slices.Concat(conn.sudo, []string{"sh", "-c", script, "sh"}, c.Args)...))
	var stderr tail
	stdout := &afterMark{w: cmp.Or(c.Stdout, io.Discard)}
	cmd.Stdout, cmd.Stderr = stdout, io.MultiWriter(&stderr, cmp.Or(c.Stderr, io.Discard))
	stdin, err := cmd.StdinPipe() // Wait would wait for a Stdin that is a terminal
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start ssh: %w", err)
	}
	running, ended := context.WithCancel(ctx)
	defer ended()
	go func() {
		_, _ = io.Copy(stdin, input)
		if c.Stdin != nil {
			_ = stdin.Close()
			return
		}
		for c.Lease > 0 && sleep.For(running, c.Lease/8) {
			_, _ = io.WriteString(stdin, ".\n")
		}
		<-running.Done()
		if c.Outlives && exitcode.Of(context.Cause(running)) != exitcode.Unreachable {
			_, _ = io.WriteString(stdin, "interrupt\n")
			sleep.For(life, interruptWait)
		}
		end()
	}()
	err = cmd.Wait()
	var exit *exec.ExitError
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case !errors.As(err, &exit):
		return err
	case exit.ExitCode() == sshFailed || exit.ExitCode() < 0:
		if stdout.seen { // stderr is the command's
			return h.lost(conn)
		}
		return h.explain(conn.stderr.String() + stderr.String())
	case !stdout.seen:
		return exitcode.Errorf(exitcode.Refused, "%w: %s", ErrLogin, messageTail(stderr.String()))
	}
	return &ExitError{Code: exit.ExitCode(), Stderr: stderr.String()}
}

// Output runs a command, and returns what it has printed, also if it fails.
func (h *Host) Output(ctx context.Context, args ...string) ([]byte, error) {
	return Output(ctx, h, Command{Args: args})
}

// Forward passes connections from the address local to the address remote, as the machine sees it, until
// ctx or the connection ends.
func (h *Host) Forward(ctx context.Context, local, remote string) error {
	conn, err := h.connect(ctx)
	if err != nil {
		return err
	}
	control := func(ctx context.Context, order string) ([]byte, error) {
		// It reads no configuration, whose forwardings it would also ask for. ClearAllForwardings would clear this forwarding, too.
		return h.ssh(ctx, false, []string{"-F", "/dev/null", "-O", order, "-L", local + ":" + remote}).CombinedOutput()
	}
	if out, err := control(ctx, "forward"); err != nil {
		return fmt.Errorf("forward %s to %s: %s: %w", local, h.Name(), messageTail(string(out)), err)
	}
	select {
	case <-ctx.Done():
		_, _ = control(context.WithoutCancel(ctx), "cancel") // it also ends with the connection
		return nil
	case <-conn.ended:
		return h.lost(conn)
	}
}
