package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/status/event"
)

// changing are the commands with which people change a cluster. Each takes --reason, --dry-run and
// --yes, outlives its terminal, and is recorded as an event on the master where it was typed.
var changing = []string{
	"apply", "addon apply", "addon disable", "addon enable", "addon rm",
	"backup prune", "backup save", "bootstrap", "cert renew", "cert renew-ca", "cert revoke-node", "cert rotate-all", "cert rotate-ca", "cert rotate-sa",
	"dev down", "dev drill run", "dev kill", "dev pause", "dev recover", "dev resume", "dev start", "dev stop", "dev up", "drill run",
	"etcd alarm disarm", "etcd alarm repair", "etcd defrag", "etcd member add", "etcd member promote", "etcd member remove",
	"etcd member replace", "etcd move-leader", "join", "lb drain", "lb undrain", "leave", "recover", "reset", "restore",
	"secrets rotate", "singleton move", "singleton pause", "singleton resume", "singleton rm", "token create", "token revoke",
	"token rotate", "undelete", "upgrade apply", "upgrade finalize", "upgrade pause", "upgrade rollback",
	"volume discard", "volume restore", "watchdog pause", "watchdog resume",
	"maintenance begin", "maintenance end", "reboot", "adopt apply", "adopt undo", "adopt commit",
}

const maxReason = 500

// recorded gives a command that changes a cluster --reason, lets it outlive its terminal, and makes it
// write an event when it ends.
func recorded(e *env, path string, c *cli.Command) {
	if !slices.Contains(changing, path) {
		return
	}
	c.Flags = append(c.Flags, envString("reason", "`TEXT` that hactl events and the dashboard show with this command"))
	action := c.Action
	c.Action = func(ctx *cli.Context) error {
		if n := len(ctx.String("reason")); n > maxReason {
			return exitcode.Errorf(exitcode.Usage, "--reason has %d bytes: want at most %d", n, maxReason)
		}
		if e.outlive != nil && !ctx.Bool("dry-run") {
			ctx.Context = e.outlive(ctx.Context, path)
		}
		began := time.Now()
		err := action(ctx)
		record(ctx, e, path, began, err)
		return err
	}
}

// record writes the event of a command that has ended, unless the command could not change
// anything or no master of this machine would keep the event.
func record(c *cli.Context, e *env, name string, began time.Time, err error) {
	code := exitcode.Of(err)
	// With --due it was called by an agent, or by a unit that starts.
	if code == exitcode.Usage || code == exitcode.Refused || e.declined || c.Bool("dry-run") || c.IsSet("due") {
		return
	}
	l := layoutOf(c)
	if strings.HasPrefix(name, "dev ") {
		f, ferr := openDev(c)
		if ferr != nil {
			return // there is none, or there was one and it is gone
		}
		l = devLayout(f, c.Args().First())
	}
	// A successful reset has deleted the machine's events, and must not leave a new file.
	if wiped := name == "reset" && err == nil; wiped || !ondisk.Exists(l.State()) {
		return
	}
	ev := event.Event{Action: name, Reason: c.String("reason"), Detail: wordsOf(c, name), Result: "ok", Took: time.Since(began).Seconds()}
	if err != nil {
		ev.Result, _, _ = strings.Cut(err.Error(), "\n")
	}
	appendEvent(e, l, ev)
}

// appendEvent completes the event of a command, and writes it on the master at l.
func appendEvent(e *env, l layout.Layout, ev event.Event) {
	ev.Time, ev.Source, ev.Unit, ev.By = time.Now().UTC(), "command", "hactl", event.Person(e.getenv)
	if err := event.Append(l.EventsFile(), ev); err != nil {
		fmt.Fprintf(e.stderr, "hactl events will not show this command: %v\n", err)
	}
}

// devLayout is the layout of the named master, or else of the first.
func devLayout(f *dev.Directory, name string) layout.Layout {
	names := f.MasterNames()
	if !slices.Contains(names, name) {
		name = names[0]
	}
	return f.Layout(name)
}

// wordsOf returns the arguments and flags of a command, but no tokens: being allowed to read events
// must not be enough to join the cluster.
func wordsOf(c *cli.Context, name string) string {
	var words []string
	if name != "join" {
		words = c.Args().Slice()
	}
	for _, f := range c.Command.Flags {
		flag := f.Names()[0]
		if !c.IsSet(flag) || slices.Contains([]string{"root", "dir", "reason", "output", "yes", "kube-release-url"}, flag) {
			continue
		}
		word := "--" + flag
		switch f.(type) {
		case *cli.BoolFlag:
		case *cli.StringSliceFlag:
			word += "=" + strings.Join(c.StringSlice(flag), ",")
		default:
			word += "=" + fmt.Sprint(c.Value(flag))
		}
		words = append(words, word)
	}
	return plain.Text(strings.Join(words, " "))
}
