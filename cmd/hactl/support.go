package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status/support"
)

func supportCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "support",
		Usage:     "collect a support bundle for this cluster, without its secrets",
		ArgsUsage: "[FILE]",
		Description: "Collects state, events, metrics, command lines and the last log lines of all masters, and writes them into one archive,\n" +
			"by default hactl-support-CLUSTER-TIME.tar.gz here; - is stdout. It lists what it packed and what it could not get;\n" +
			"the same list is the archive's first file. Keys, tokens and passwords are removed; names and addresses are not: check\n" +
			"before you pass it on. Exit code 6: the archive is written, but a master was too slow to send all that it has.",
		Flags: []cli.Flag{
			rootFlag(),
			envDuration("timeout", time.Minute, "give up on a master that sends nothing for this long"),
		},
		Action: func(c *cli.Context) error { return runSupport(c, e) },
	}
}

func runSupport(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "one file is enough, and %d were given", c.NArg()).WithHint("hactl support [FILE]")
	}
	l, patience := layoutOf(c), c.Duration("timeout")
	if patience <= 0 {
		return exitcode.Errorf(exitcode.Usage, "--timeout %v: want more than 0", patience)
	}
	if worker.IsOnlyWorker(l) {
		warn(e, "this machine is a worker, which cannot ask the masters' agents or etcd: for their state, run hactl support on a master")
	}
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	dir := fmt.Sprintf("hactl-support-%s-%s", cluster.Name, time.Now().UTC().Format("20060102T150405Z"))
	to := cmp.Or(c.Args().First(), dir+".tar.gz")
	files, missing, slow := observe.Cluster{Config: cluster, Layout: l}.Support(c.Context, patience, func(command string) []byte {
		return answerOf(c.Context, e, l, command)
	})
	if err := c.Err(); err != nil {
		return err
	}
	contents := support.Contents(files, missing)
	fmt.Fprint(e.stderr, contents)
	if err := writeSupport(e, to, dir, contents, files); err != nil || len(slow) == 0 {
		return err
	}
	return exitcode.Errorf(exitcode.TimedOut, "the archive is written, but lacks what %s did not send in time", strings.Join(slow, " and ")).
		WithHint("hactl support --timeout %v; or run it there, too", 5*patience)
}

// writeSupport writes the archive into the file to, and prints its name; - is stdout.
func writeSupport(e *env, to, dir, contents string, files []support.File) error {
	if to == "-" {
		return support.Archive(e.stdout, dir, contents, files)
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(support.Archive(out, dir, contents, files), out.Close()); err != nil {
		_ = os.Remove(to) // half an archive is useless
		return fmt.Errorf("write %s: %w", to, err)
	}
	fmt.Fprintln(e.stdout, to)
	return nil
}

// answerOf is what a hactl command prints, with its error.
func answerOf(ctx context.Context, e *env, l layout.Layout, command string) []byte {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	var out bytes.Buffer
	args := append([]string{"hactl"}, strings.Fields(command)...)
	args = append(args, l.RootArgs()...)
	err := newApp(&env{stdin: strings.NewReader(""), stdout: &out, stderr: &out, getenv: e.getenv}).RunContext(ctx, args)
	exitcode.Print(&out, "hactl", err)
	return out.Bytes()
}
