package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// confirm asks on the terminal before something is destroyed. Without a terminal it refuses: a
// script must say --yes.
func confirm(e *env, question string) (bool, error) {
	if f, ok := e.stdin.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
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
