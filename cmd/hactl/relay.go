package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/drill"
)

var (
	// relayed are the commands, with their subcommands, that run on a master when they are typed on the administrator's machine.
	relayed = []string{
		"addon", "backup", "cert renew-ca", "cert rotate-all", "dashboard", "drill", "events", "logs", "maintenance", "status", "undelete", "upgrade", "volume",
	}
	// notRelayed are those among them that agents run, or that need no cluster.
	notRelayed = []string{"addon sync", "backup copy", "backup stream", "drill list", "upgrade work"}
)

// terminalEnv tells a relayed command which of its streams lead to a terminal: "stdin", "stdout", or both.
const terminalEnv = "HACTL_TERMINAL"

// errRelayed is returned, with its exit code, when a command has failed on a master and has printed why.
var errRelayed = errors.New("")

// relayFromDesk makes a command run on a master if onDesk says so.
func relayFromDesk(e *env, path string, command *cli.Command) {
	top, _, _ := strings.Cut(path, " ")
	if len(command.Subcommands) > 0 || !among(relayed, path) || slices.Contains(notRelayed, path) {
		return
	}
	own, action := command.Flags, command.Action
	via := &cli.StringFlag{Name: "via", Usage: "with a context: run on this `MACHINE`; empty: on the first master that responds"}
	command.Flags = slices.Concat(own, deskFlags(), []cli.Flag{via}, sshFlags())
	command.Action = func(c *cli.Context) error {
		if runsHere(c, e, path) {
			return action(c)
		}
		switch desk, err := onDesk(c, e); {
		case err != nil:
			return err
		case !desk && c.IsSet("via"):
			return exitcode.Errorf(exitcode.Usage, "--via needs a context").WithHint("--context NAME; hactl context ls lists them")
		case !desk:
			return action(c)
		case path == "dashboard":
			return relayDashboard(c, e)
		}
		job, err := jobOf(c, e, path, own)
		if err != nil {
			return err
		}
		// A drill needs the interruption that this process's end causes.
		finishes := slices.Contains(changing, path) && top != "drill" && !c.Bool("dry-run")
		job.Outlives = finishes && job.Output == nil // nobody would fetch the file
		if e.outlive != nil && finishes {
			c.Context = e.outlive(c.Context, path)
			if job.Answers != nil {
				job.Answers = keyboard{e}
			}
		}
		affected := c.String("on")
		if top == "maintenance" {
			affected = c.Args().First()
		}
		reports := slices.Contains([]string{"status", "upgrade", "drill"}, top) && !slices.Contains([]string{"json", "yaml"}, c.String("output"))
		err = onMaster(c, e, affected, func(_ relay.Target, _ *remote.Session, h *remote.Host) error {
			return adaptHint(deskHints(c, e), runWithHints(c.Context, e, job, h, deskHints(c, e), reports))
		})
		if exit, ok := errors.AsType[*remote.ExitError](err); ok {
			return &exitcode.Error{Code: exit.Code, Err: errRelayed}
		}
		return err
	}
}

// jobOf returns the command for a master. own are its flags, without those that select the master.
func jobOf(c *cli.Context, e *env, path string, own []cli.Flag) (job relay.Job, err error) {
	job = relay.Job{Args: strings.Fields(path), Stdout: e.stdout, Stderr: e.stderr}
	for _, f := range own {
		words, err := flagWords(c, e, path, f)
		if err != nil {
			return job, err
		}
		job.Args = append(job.Args, words...)
	}
	args, err := carryFiles(c, e, path, &job)
	if err == nil && job.Output != nil {
		err = job.Output.Check()
	}
	if len(args) > 0 {
		job.Args = slices.Concat(job.Args, []string{"--"}, args)
	}
	var terminals []string
	if e.onTerminal() && flagOf(own, "yes") != nil && !c.Bool("yes") { // others must not read the terminal: they may be in the background
		job.Answers, terminals = e.stdin, append(terminals, "stdin")
	}
	if isTerminal(e) {
		terminals = append(terminals, "stdout")
	}
	job.Env = []string{terminalEnv + "=" + strings.Join(terminals, ",")}
	if e.errorsAsJSON {
		job.Env = append(job.Env, exitcode.FormatEnv+"=json")
	}
	return job, err
}

// timeForMaster returns text, which means at here, for a master that may be in another time zone.
func timeForMaster(text string, at time.Time) string {
	if _, relative := lenient.Ago(text); relative || at.IsZero() {
		return text
	}
	return at.Format(time.RFC3339Nano)
}

// runsHere reports whether a command is not relayed after all: status --all needs every context, and listing a named destination needs none.
func runsHere(c *cli.Context, e *env, path string) bool {
	if path == "status" {
		return c.Bool("all")
	}
	return path == "backup ls" && c.Args().Present() && contextName(c, e) == "" && !c.IsSet("context") && !c.IsSet("via")
}

// flagWords returns a flag for the master's command line, if it is set there or in the environment.
func flagWords(c *cli.Context, e *env, command string, f cli.Flag) (words []string, err error) {
	name := f.Names()[0]
	values := []string{fmt.Sprint(c.Value(name))}
	file, _ := f.(*cli.StringFlag)
	choosesBackup := name == "at" || name == "from"
	onMaster := c.String("via") != "" && path.IsAbs(values[0])
	switch _, isList := f.(*cli.StringSliceFlag); {
	case !c.IsSet(name), values[0] == "", name == "report", name == "name" && command == "logs":
		return nil, nil
	case isList:
		values = c.StringSlice(name)
	case choosesBackup && slices.Contains([]string{"undelete", "backup get", "backup history", "volume restore"}, command):
		if values[0], err = pastFlagForMaster(c, name); err != nil {
			return nil, err
		}
	case name == "at": // in this machine's time zone
		at, err := drill.Moment(c.String(name), time.Now())
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "--at: %w", err)
		}
		values[0] = timeForMaster(values[0], at)
	case name == "since":
		since, err := sinceOf(values[0], time.Now())
		if err != nil {
			return nil, err
		}
		values[0] = timeForMaster(values[0], since)
	case name == "hactl" && c.Bool(name) && c.String("via") == "", file != nil && file.TakesFile && !onMaster:
		hint := "--via MASTER, to use the files on that master, with absolute paths"
		if strings.HasPrefix(command, "upgrade") {
			hint = "hactl apply, which uploads the version in cluster.yaml; or " + hint
		}
		return nil, exitcode.Errorf(exitcode.Usage, "--%s means files on this machine, which are not copied to a master", name).WithHint("%s", hint)
	}
	warnIfForwarded(c, e, name)
	for _, v := range values {
		words = append(words, "--"+name+"="+v)
	}
	return words, nil
}

// carryFiles adds the files that a command reads or writes to job, and returns its arguments for the master.
func carryFiles(c *cli.Context, e *env, command string, job *relay.Job) (args []string, err error) {
	args = c.Args().Slice()
	isFile := len(args) == 1 && args[0] != "" && !strings.Contains(args[0], "://")
	switch command {
	case "addon apply", "addon diff":
		if len(args) > 1 {
			// Signals are caught, so they would not end a read from a terminal or a pipe.
			read, err := bounded.Call(c.Context, func(context.Context) (j relay.Job, err error) {
				j.Inputs, j.Args, err = relay.Manifests(c.Args().Tail(), e.stdin)
				return j, err
			})
			job.Inputs = read.Inputs
			return append([]string{args[0]}, read.Args...), err
		}
	case "backup save":
		if isFile && args[0] != "-" {
			job.Output = &relay.Output{Path: args[0], Perm: 0o600}
			return []string{job.Output.Name()}, nil
		}
	case "backup verify", "backup config":
		_, isName := backup.ParseName(c.Args().First(), 0)
		here, _ := there(c.Args().First())
		if namesBackup := isName && !here; isFile && !namesBackup {
			return nil, exitcode.Errorf(exitcode.Usage, "a backup on this machine is read here, which takes its key").
				WithHint("hactl %s --identity KEY FILE, without --context; hactl backup key prints the key", command)
		}
	case "cert rotate-all":
		if c.String("via") == "" { // the first that responds may be the stolen one
			return nil, exitcode.Errorf(exitcode.Usage, "the command must run on a master that you trust").WithHint("--via MASTER")
		}
	case "cert renew-ca":
		if c.String("via") == "" {
			return nil, exitcode.Errorf(exitcode.Usage, "the command renews the CAs of one master").WithHint("run it with --via MASTER, once for each master")
		}
		if slices.ContainsFunc(args, func(file string) bool { return !path.IsAbs(file) }) {
			return nil, exitcode.Errorf(exitcode.Usage, "files on this machine are not copied to a master").WithHint("copy them there, and give their absolute paths")
		}
	case "drill run":
		name := "hactl-drill-" + path.Base(c.Args().First()) + time.Now().UTC().Format("-20060102T150405Z") + ".html"
		job.Output = &relay.Output{Path: cmp.Or(c.String("report"), name), Perm: 0o644, Replace: true}
		job.Args = append(job.Args, "--report="+job.Output.Name())
		if !c.Bool("dry-run") {
			err = drill.KeepUnlessReport(job.Output.Path, e.stderr)
		}
	case "maintenance check":
		if len(args) == 0 && c.String("via") == "" {
			return nil, exitcode.Errorf(exitcode.Usage, "want the name of one master or node").WithHint("hactl maintenance ls --all")
		}
	}
	return args, err
}

// relayDashboard serves a master's dashboard here, and another's if that one is lost.
func relayDashboard(c *cli.Context, e *env) error {
	if err := cmp.Or(noArguments(c), checkListen(c)); err != nil {
		return err
	}
	page, err := relay.NewPage()
	if err != nil {
		return err
	}
	defer page.Close()
	return onMaster(c, e, "", func(target relay.Target, s *remote.Session, h *remote.Host) error {
		ctx, stop := context.WithCancel(c.Context)
		defer stop()
		c.Context = ctx
		served := make(chan error, 1)
		go func() { served <- servePage(c, e, page.Handler()); stop() }()
		err := page.Run(ctx, h)
		for errors.Is(err, remote.ErrUnreachable) && !c.IsSet("via") && sleep.For(ctx, time.Second) {
			h.Disconnect()
			if h, err = target.Pick(ctx, s, h.Name()); err != nil {
				break
			}
			fmt.Fprintf(e.stderr, "the connection was lost; now using %s\n", h.Name())
			err = page.Run(ctx, h)
		}
		stop()
		return cmp.Or(<-served, err)
	})
}
