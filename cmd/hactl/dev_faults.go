package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

func devStop(e *env) *cli.Command {
	return &cli.Command{
		Name: "stop", Usage: "stop one master, as if its machine were shut down", ArgsUsage: "MASTER",
		Flags: []cli.Flag{dirFlag(e), dryRunFlag()},
		Action: func(c *cli.Context) error {
			f, args, err := devArgs(c, "MASTER")
			if err != nil {
				return err
			}
			if err := f.Stop(c.Context, args[0], e.stderr); err != nil {
				return err
			}
			if f.DryRun {
				fmt.Fprintf(e.stderr, "would stop %s\n", args[0])
				return nil
			}
			fmt.Fprintf(e.stderr, "%s is stopped\ntry: hactl dev start %[1]s%s\n", args[0], dirHint(f, e))
			return nil
		},
	}
}

func devStart(e *env) *cli.Command {
	return &cli.Command{
		Name: "start", Usage: "start one master again", ArgsUsage: "MASTER",
		Flags: []cli.Flag{dirFlag(e), dryRunFlag()},
		Action: func(c *cli.Context) error {
			f, args, err := devArgs(c, "MASTER")
			if err != nil {
				return err
			}
			self, err := os.Executable()
			if err != nil {
				return err
			}
			if err := f.Start(c.Context, args[0], self); err != nil {
				return err
			}
			if f.DryRun {
				fmt.Fprintf(e.stderr, "would start %s\n", args[0])
				return nil
			}
			fmt.Fprintf(e.stderr, "%s is started\n", args[0])
			return nil
		},
	}
}

func devSignal(e *env, name, usage string, sig syscall.Signal) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, ArgsUsage: "MASTER PROCESS",
		Flags: []cli.Flag{dirFlag(e), dryRunFlag()},
		Action: func(c *cli.Context) error {
			f, args, err := devArgs(c, "MASTER", "PROCESS")
			if err != nil {
				return err
			}
			pids, err := f.Signal(c.Context, args[0], args[1], sig)
			if err != nil {
				return err
			}
			if f.DryRun {
				fmt.Fprintf(e.stderr, "%s %s: would send %s to %v\n", args[0], args[1], unix.SignalName(sig), pids)
				return nil
			}
			fmt.Fprintf(e.stderr, "%s %s: %s\n", args[0], args[1], signalled(sig, pids))
			if sig == syscall.SIGSTOP {
				fmt.Fprintf(e.stderr, "try: hactl dev resume %s %s%s\n", args[0], args[1], dirHint(f, e))
			}
			return nil
		},
	}
}

// signalled says which processes got sig.
func signalled(sig syscall.Signal, pids []int) string {
	if len(pids) == 0 {
		return "ended before " + unix.SignalName(sig) + " came"
	}
	to := make([]string, len(pids))
	for i, pid := range pids {
		to[i] = strconv.Itoa(pid)
	}
	return "sent " + unix.SignalName(sig) + " to " + strings.Join(to, ", ")
}
