package apply

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/desk/remote"
)

// dialog is the input and the output of a command that runs until its input ends.
type dialog struct {
	*bufio.Reader
	io.Writer
	close func() error
}

// begin starts a command. The caller must close the dialog. Until then, the command gets a blank as a heartbeat,
// so that it can end when a connection is lost silently.
func (m machine) begin(ctx context.Context, args ...string) *dialog {
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- m.host.Run(ctx, remote.Command{Args: args, Stdin: stdin, Stdout: stdout})
		_, _ = stdin.Close(), stdout.Close()
	}()
	open, cancel := context.WithCancel(ctx)
	go func() {
		for sleep.For(open, heartbeat) {
			_, _ = io.WriteString(input, " \n") // a pipe keeps it out of other writes
		}
	}()
	return &dialog{bufio.NewReader(output), input, sync.OnceValue(func() error {
		cancel()
		_, _ = input.Close(), output.Close()
		return <-ended
	})}
}

// Close ends the input, and waits for the command.
func (d *dialog) Close() error { return d.close() }

// line returns the next line. If there is none, it closes the dialog, and returns the command's error.
func (d *dialog) line() (string, error) {
	text, err := d.ReadString('\n')
	if err != nil {
		return "", cmp.Or(d.Close(), err)
	}
	return strings.TrimSpace(text), nil
}
