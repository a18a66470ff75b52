package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// unattended says what a question means when there is no terminal to ask on, and no --yes. Each
// command keeps the behaviour with which it was released.
type unattended int

const (
	refuseUnattended  unattended = iota // an error with the exit code Refused
	proceedUnattended                   // yes
	previewUnattended                   // no: the command has shown its plan, and succeeds
)

// confirmer returns the function that a command calls before it destroys something. The answer is
// yes with --yes; otherwise the user is asked on the terminal. A dry run must not call it.
func confirmer(c *cli.Context, e *env, otherwise unattended) func(question string) (bool, error) {
	return func(question string) (bool, error) {
		switch {
		case otherwise == proceedUnattended && !e.onTerminal(), overrides(c, e, "yes"):
			return true, nil
		case otherwise == previewUnattended && !e.onTerminal():
			e.declined = true
			return false, nil
		}
		return confirm(e, question)
	}
}

func confirmUnlessDry(c *cli.Context, e *env, question string) (bool, error) {
	if c.Bool("dry-run") {
		fmt.Fprintln(e.stderr, "dry run: nothing was changed")
		return false, nil
	}
	return confirmer(c, e, refuseUnattended)(question)
}

// overrides reads a switch that overrides a safeguard, such as --yes or --force, and warns if it
// comes from the environment, where it is easily forgotten.
func overrides(c *cli.Context, e *env, flag string) bool {
	if !c.Bool(flag) {
		return false
	}
	if c.Count(flag) == 0 && !slices.Contains(e.warned, flag) {
		e.warned = append(e.warned, flag)
		fmt.Fprintf(e.stderr, "warning: %s is set in the environment: continuing as with --%s\n", variableOf(c, flag), flag)
	}
	return true
}

// variableOf returns the environment variable that has set a switch.
func variableOf(c *cli.Context, flag string) string {
	if f, ok := flagOf(c.Command.Flags, flag).(*cli.BoolFlag); ok {
		for _, name := range f.EnvVars {
			if os.Getenv(name) != "" {
				return name
			}
		}
	}
	return flagEnv(flag)
}

// forceFlag is --force with a second name, and a variable, that say what it forces in this command. The first name
// is sent to masters, which may have an older release.
func forceFlag(meaning, usage string) cli.Flag {
	return &cli.BoolFlag{Name: "force", Aliases: []string{meaning}, EnvVars: []string{"HACTL_FORCE", flagEnv(meaning)}, Usage: usage}
}

// warnIfForwarded warns of such a switch before it is sent to a master, which cannot tell where it came from.
func warnIfForwarded(c *cli.Context, e *env, flag string) {
	if slices.Contains([]string{"yes", "force", "delete-unmanaged", "at-once"}, flag) {
		overrides(c, e, flag)
	}
}

func (e *env) onTerminal() bool { return leadsToTerminal(e.stdin, "stdin") }

func isTerminal(e *env) bool { return leadsToTerminal(e.stdout, "stdout") }

// leadsToTerminal reports whether a stream is a terminal, or is relayed from one.
func leadsToTerminal(stream any, name string) bool {
	f, isFile := stream.(*os.File)
	direct := isFile && term.IsTerminal(int(f.Fd()))
	return direct || strings.Contains(os.Getenv(terminalEnv), name)
}

// confirm asks on the terminal, and refuses if there is none.
func confirm(e *env, question string) (bool, error) {
	if !e.onTerminal() {
		return false, exitcode.Errorf(exitcode.Refused, "%s Nobody can answer without a terminal", question).WithHint("the same command with --yes")
	}
	// The program catches these signals, so they do not end a read from the terminal.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	yes, err := bounded.Call(ctx, func(context.Context) (bool, error) { return ask(e.stdin, e.stderr, question) })
	e.declined = !yes
	return yes, err
}

func ask(in io.Reader, out io.Writer, question string) (bool, error) {
	fmt.Fprintf(out, "%s [y/N] ", question)
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && line == "" {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return true, nil
	default:
		fmt.Fprintln(out, "nothing was done")
		return false, nil
	}
}
