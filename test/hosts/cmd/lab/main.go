// Command lab brings up several systemd hosts on one machine and disturbs them on request. See
// package hosts and test/hosts/README.md.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	e := &env{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr}
	err := newApp(e).RunContext(ctx, os.Args)
	exitcode.Print(e.stderr, "lab", err)
	stop()
	os.Exit(exitcode.Of(err))
}
