package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/units/systemd"
)

// outliveTerminal lets a command that changes a cluster finish, so that it leaves nothing stopped, when its terminal,
// its pipe or its login goes away. What it prints then is lost, and a question fails. Ctrl-C and kill still interrupt it,
// by ending the returned context.
func outliveTerminal(ctx context.Context, command string) context.Context {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // writes fail instead; children would inherit an ignored signal
	// A drill repairs its failure at a hangup.
	if !strings.HasSuffix(command, "drill run") {
		signal.Ignore(syscall.SIGHUP) // children inherit that, and need it: a shell signals the whole process group
	}
	login, left := systemd.LeaveLogin(ctx)
	if !left {
		return ctx
	}
	return interruptible(ctx, login.Ending)
}

// interruptible returns a context that ends at SIGINT or SIGTERM, unless the login is ending: sudo stays in the login,
// and passes on the SIGTERM with which systemd ends that.
func interruptible(before context.Context, loginEnds func(context.Context) bool) context.Context {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if before.Err() != nil {
		return before
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(before))
	go func() {
		defer cancel()
		for <-signals == syscall.SIGTERM && loginEnds(ctx) {
		}
	}()
	return ctx
}

// keyboard is the input of a relayed command, whose end interrupts that command. Only Ctrl-D ends it. Once the terminal
// is gone, it gives an empty line each second, which declines a question.
type keyboard struct{ e *env }

func (k keyboard) Read(p []byte) (int, error) {
	n, err := k.e.stdin.Read(p)
	typedEnd := errors.Is(err, io.EOF) && k.e.onTerminal()
	if err == nil || typedEnd {
		return n, err
	}
	time.Sleep(time.Second)
	return copy(p, "\n"), nil
}

// lossy drops what its writer refuses, so that a lost terminal does not fail a relayed command.
type lossy struct{ w io.Writer }

func (l lossy) Write(p []byte) (int, error) {
	_, _ = l.w.Write(p)
	return len(p), nil
}
