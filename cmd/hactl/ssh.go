package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/desk/remote"
)

// sshFlags are those of commands that log in to other machines.
func sshFlags() []cli.Flag {
	return []cli.Flag{envFile("sudo-password-file",
		"`FILE` whose first line is sudo's password, and whose second is the workers' with ssh.sudoPassword: perRole; empty: ask if it is needed")}
}

// openSSH returns a session that asks on the terminal, if there is one. The caller must close it.
func openSSH(c *cli.Context, e *env) (*remote.Session, error) {
	return remote.Open(sshConfig(c, e))
}

func sshConfig(c *cli.Context, e *env) remote.Config {
	cfg := remote.Config{Batch: !e.onTerminal(), Exposed: func(worker string) {
		warn(e, "the worker "+worker+" gets the masters' sudo password; set ssh.sudoPassword to perRole, or to shared if you trust the workers")
	}}
	if file := c.String("sudo-password-file"); file != "" {
		cfg.Password = func() (string, error) { return readPassword(e, file, 0) }
		cfg.WorkerPassword = func() (string, error) { return readPassword(e, file, 1) }
	} else if in, ok := e.stdin.(*os.File); ok && e.onTerminal() {
		cfg.Password = func() (string, error) {
			return askPassword(c.Context, e, int(in.Fd()), "sudo's password on the machines: ")
		}
		cfg.WorkerPassword = func() (string, error) {
			return askPassword(c.Context, e, int(in.Fd()), "a worker wants a password for sudo; type the workers' own, not the masters': ")
		}
	}
	return cfg
}

// readPassword returns the file's line 0 or 1. It sends nothing that is certainly wrong: failed attempts can lock the
// account on every machine.
func readPassword(e *env, file string, index int) (string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", exitcode.Errorf(exitcode.Usage, "--sudo-password-file: %w", err)
	}
	line := strings.Split(lenient.Text(data)+"\n", "\n")[index]
	line = strings.TrimSuffix(line, "\r")
	switch {
	case line == "":
		return "", exitcode.Errorf(exitcode.Usage, "--sudo-password-file: the %s line of %s is empty", []string{"first", "second (the workers')"}[index], file)
	case line != strings.TrimSpace(line):
		warn(e, "the password in "+file+" begins or ends with a space, which counts as a part of it")
	}
	return line, nil
}

func askPassword(ctx context.Context, e *env, terminal int, prompt string) (string, error) {
	state, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	fmt.Fprint(e.stderr, prompt)
	password, err := bounded.Call(ctx, func(context.Context) ([]byte, error) { return term.ReadPassword(terminal) })
	_ = term.Restore(terminal, state) // after Ctrl-C, echo is still off
	fmt.Fprintln(e.stderr)
	return string(password), err
}
