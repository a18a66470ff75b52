package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/support"
)

// supportCommands are hactl commands whose output goes into the archive, each into a file.
var supportCommands = []struct{ file, what, command string }{
	{"status.txt", "hactl status -o wide", "status -o wide"},
	{"status.json", "hactl status -o json", "status -o json"},
	{"events.json", "the events of a week, of all masters", "events --since 168h -o json"},
	{"etcd-members.txt", "etcd's members", "etcd member list"},
	{"etcd-usage.txt", "what is in etcd's database, by kind of object", "etcd usage"},
	{"etcd-alarms.txt", "etcd's alarms", "etcd alarm list"},
	{"singletons.txt", "who runs each singleton", "singleton ls"},
	{"watchdogs.txt", "the watchdogs' view of each unit", "watchdog status --all"},
	{"certificates.txt", "this master's certificates, without keys", "cert ls"},
	{"backups.txt", "the backups", "backup ls"},
}

func supportCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "support",
		Usage:     "pack what somebody else needs to diagnose this cluster, without its secrets",
		ArgsUsage: "[FILE]",
		Description: "Collects state, events, metrics, command lines and the last log lines of all masters, and writes them into one archive,\n" +
			"by default hactl-support-CLUSTER-TIME.tar.gz here; - is stdout. It lists what it packed and what it could not get;\n" +
			"the same list is the archive's first file. Keys, tokens and passwords are removed; names and addresses are not: check\n" +
			"before you pass it on. Exit code 6: the archive is written, but a master was too slow to send all that it has.",
		Flags: []cli.Flag{
			rootFlag(),
			&cli.DurationFlag{Name: "timeout", Value: time.Minute, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up on a master that sends nothing for this long"},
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
	if onlyWorker(l) {
		warn(e, "this machine is a worker, which cannot ask the masters' agents or etcd: for their state, run hactl support on a master")
	}
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	folder := fmt.Sprintf("hactl-support-%s-%s", cluster.Name, time.Now().UTC().Format("20060102T150405Z"))
	to := c.Args().First()
	if to == "" {
		to = folder + ".tar.gz"
	}
	files, missing, slow := gatherSupport(c.Context, e, cluster, l, patience)
	if err := c.Err(); err != nil {
		return err
	}
	contents := support.Contents(files, missing)
	fmt.Fprint(e.stderr, contents)
	if err := writeSupport(e, to, folder, contents, files); err != nil || len(slow) == 0 {
		return err
	}
	return exitcode.Errorf(exitcode.TimedOut, "the archive is written, but lacks what %s did not send in time", strings.Join(slow, " and ")).
		WithHint("hactl support --timeout %v; or run it there, too", 5*patience)
}

// writeSupport writes the archive into the file to, and prints its name; - is stdout.
func writeSupport(e *env, to, folder, contents string, files []support.File) error {
	if to == "-" {
		return support.Archive(e.stdout, folder, contents, files)
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = support.Archive(out, folder, contents, files)
	if cerr := out.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		_ = os.Remove(to) // half an archive is useless
		return fmt.Errorf("write %s: %w", to, err)
	}
	fmt.Fprintln(e.stdout, to)
	return nil
}

// gatherSupport asks the whole cluster, and lists what is missing, and the masters that were too slow.
func gatherSupport(ctx context.Context, e *env, cluster *config.Cluster, l layout.Layout, patience time.Duration) (files []support.File, missing, slow []string) {
	clean := support.NewScrubber(l, cluster)
	for _, k := range supportCommands {
		text := clean.Clean(answerOf(ctx, e, l, k.command))
		files = append(files, support.File{Name: k.file, What: k.what, Text: text})
	}
	parts, without := make([][]support.File, len(cluster.Masters)), make([][]error, len(cluster.Masters))
	var wg sync.WaitGroup
	for i, m := range cluster.Masters {
		wg.Go(func() { parts[i], without[i] = supportPart(ctx, cluster, l, m, clean, patience) })
	}
	wg.Wait()
	for i, m := range cluster.Masters {
		files = append(files, parts[i]...)
		for _, err := range without[i] {
			missing = append(missing, err.Error())
		}
		if errors.Is(errors.Join(without[i]...), support.ErrSlow) {
			slow = append(slow, m.Name)
		}
	}
	return files, missing, slow
}

// answerOf is what a hactl command prints, with its error.
func answerOf(ctx context.Context, e *env, l layout.Layout, command string) []byte {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	var out bytes.Buffer
	args := append([]string{"hactl"}, strings.Fields(command)...)
	if l.Root != "" {
		args = append(args, "--root", l.Root)
	}
	err := newApp(&env{stdin: strings.NewReader(""), stdout: &out, stderr: &out, getenv: e.getenv}).RunContext(ctx, args)
	exitcode.Print(&out, "hactl", err)
	return out.Bytes()
}

// supportPart is what m's agent returns or, if it does not answer and m is this machine, what m's
// files say.
func supportPart(ctx context.Context, cluster *config.Cluster, l layout.Layout, m config.Master, clean support.Scrubber, patience time.Duration) (files []support.File, missing []error) {
	open := api.Opener(l, cluster, m)
	sources := master.MetricsSources(cluster, m)
	metrics, errs := make([][]byte, len(sources)), make([]error, len(sources))
	var wg sync.WaitGroup
	for i, s := range sources { // one that hangs must not delay the others
		wg.Go(func() { metrics[i], errs[i] = support.Fetch(ctx, open, master.MetricsPath+s.Program, patience) })
	}
	files, err := support.FetchPart(ctx, open, patience, clean)
	if local, here := collect.Locals(cluster, l)[m.Name]; err != nil && here {
		files, err = ownPart(ctx, cluster, m.Name, local)
	}
	if err != nil {
		missing = append(missing, fmt.Errorf("%s: %w", m.Name, err))
	}
	wg.Wait()
	for i, s := range sources {
		if errs[i] != nil {
			missing = append(missing, fmt.Errorf("%s/metrics/%s: %w", m.Name, s.Program, errs[i]))
		}
		if len(metrics[i]) > 0 {
			files = append(files, support.File{Name: m.Name + "/metrics/" + s.Program + ".txt", Text: clean.Clean(metrics[i])})
		}
	}
	return files, missing
}

func ownPart(ctx context.Context, cluster *config.Cluster, name string, l layout.Layout) ([]support.File, error) {
	units, err := master.CommandLines(cluster, name, l)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := (support.Host{Cluster: cluster, Name: name, Layout: l, Units: units}).Part(ctx, &b); err != nil {
		return nil, err
	}
	return support.ReadPart(&b)
}
