package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

func singletonCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "singleton",
		Usage: "list and control what runs only once in the cluster",
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list every singleton with its holder, token and candidates", ArgsUsage: "[NAME…]",
				Flags: append(singletonFlags(), jsonFlag("table"), &cli.BoolFlag{
					Name: "stale", EnvVars: []string{"HACTL_STALE"}, Usage: "show what the nearest etcd member knows, even without a quorum",
				}),
				Action: func(c *cli.Context) error { return singletonLs(c, e) },
			},
			{
				Name: "move", Usage: "move a singleton to another master, without two running at once", ArgsUsage: "NAME",
				Flags: append(singletonFlags(), dryRunFlag(), timeoutFlag(), &cli.StringFlag{
					Name: "to", EnvVars: []string{"HACTL_TO"}, Usage: "candidate that should hold it; default: the first one in line",
				}),
				Action: func(c *cli.Context) error { return singletonMove(c, e) },
			},
			{
				Name: "pause", Usage: "stop a singleton everywhere until it is resumed", ArgsUsage: "NAME",
				Flags:  append(singletonFlags(), dryRunFlag(), timeoutFlag(), yesFlag()),
				Action: func(c *cli.Context) error { return singletonPause(c, e) },
			},
			{
				Name: "resume", Usage: "end a pause, or cancel a move", ArgsUsage: "NAME",
				Flags:  append(singletonFlags(), dryRunFlag(), timeoutFlag()),
				Action: func(c *cli.Context) error { return singletonResume(c, e) },
			},
			singletonRmCommand(e),
		},
	}
}

func timeoutFlag() cli.Flag {
	return &cli.DurationFlag{Name: "timeout", Value: 30 * time.Second, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "how long to wait for the result"}
}

// singletonFlags say where etcd is; the default is this master's own configuration.
func singletonFlags() []cli.Flag {
	str := func(name, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, EnvVars: []string{flagEnv(name)}, Usage: usage}
	}
	return []cli.Flag{
		rootFlag(),
		str("etcd-servers", "etcd's client URLs, separated by commas; default: the masters' of cluster.yaml"),
		str("etcd-cafile", "CA file; with --etcd-servers"),
		str("etcd-certfile", "client certificate; with --etcd-servers"),
		str("etcd-keyfile", "its key; with --etcd-servers"),
	}
}

// etcdPlace returns etcd's endpoints and the TLS configuration to reach them, from the flags or
// else from the master's own files.
func etcdPlace(c *cli.Context) (endpoints []string, tlsConfig *tls.Config, err error) {
	files := etcdlock.TLSFiles{CAFile: c.String("etcd-cafile"), CertFile: c.String("etcd-certfile"), KeyFile: c.String("etcd-keyfile")}
	if s := c.String("etcd-servers"); s != "" {
		endpoints = strings.Split(s, ",")
	} else {
		l := layoutOf(c)
		cluster, err := config.Load(l)
		var coded *exitcode.Error
		switch {
		case errors.As(err, &coded) && errors.Is(err, fs.ErrNotExist):
			words := append([]string{c.Command.Name}, c.Args().Slice()...)
			return nil, nil, coded.WithHint("%s --etcd-servers URL", again(c, words...))
		case err != nil:
			return nil, nil, err
		}
		endpoints = cluster.EtcdClientURLs()
		dir := filepath.Join(l.PKI(), "etcd")
		client := filepath.Join(dir, "healthcheck-client")
		if c.Command.Name == "rm" && errors.Is(etcdlock.Usable(c.Args().First()), etcdlock.ErrNotOurs) {
			client = filepath.Join(l.PKI(), "apiserver-etcd-client") // hactl's own certificate may not delete Kubernetes' keys
		}
		files = etcdlock.TLSFiles{CAFile: filepath.Join(dir, "ca.crt"), CertFile: client + ".crt", KeyFile: client + ".key"}
	}
	if tlsConfig, err = files.Config(); err != nil {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return endpoints, tlsConfig, nil
}

// singletonClient returns a client for etcd. It does not wait until etcd answers.
func singletonClient(c *cli.Context) (*etcdlock.Client, error) {
	endpoints, tlsConfig, err := etcdPlace(c)
	if err != nil {
		return nil, err
	}
	client, err := etcdlock.Dial(etcdlock.Config{Endpoints: endpoints, TLS: tlsConfig})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return client, nil
}

// again returns a command about singletons, with the flags that say where etcd is.
func again(c *cli.Context, words ...string) string {
	words = append([]string{"hactl", "singleton"}, words...)
	for i, w := range words {
		words[i] = plain.Word(w) // names come from others
	}
	for _, name := range []string{"root", "etcd-servers", "etcd-cafile", "etcd-certfile", "etcd-keyfile"} {
		if v := c.String(name); v != "" {
			words = append(words, "--"+name, plain.Word(v))
		}
	}
	return strings.Join(words, " ")
}

// unreachable adds an exit code and a hint to an error of etcd.
func unreachable(c *cli.Context, err error) error {
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("%s", again(c, "ls", "--stale"))
}

func singletonLs(c *cli.Context, e *env) error {
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	client, err := singletonClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context, 5*time.Second)
	defer cancel()
	infos := []etcdlock.Info{}
	var missing error // the others are printed anyway
	if c.Args().Present() {
		for _, name := range c.Args().Slice() {
			info, err := getSingleton(ctx, c, client, name, c.Bool("stale"))
			switch {
			case errors.Is(err, errNoSingleton):
				missing = cmp.Or(missing, err)
			case err != nil:
				return err
			default:
				infos = append(infos, info)
			}
		}
		if len(infos) == 0 {
			return missing
		}
	} else if infos, err = etcdlock.List(ctx, client, c.Bool("stale")); err != nil {
		return unreachable(c, err)
	}
	if asJSON {
		enc := json.NewEncoder(e.stdout)
		enc.SetIndent("", "  ")
		err = enc.Encode(map[string]any{"singletons": infos})
	} else {
		err = printSingletons(e.stdout, infos, time.Now())
	}
	return cmp.Or(err, missing)
}

func printSingletons(w io.Writer, infos []etcdlock.Info, now time.Time) error {
	var rows plain.Rows
	rows.Add("NAME", "HOLDER", "TOKEN", "SINCE", "WAITING", "NOTE")
	for _, i := range infos {
		var waiting []string
		for _, c := range i.Waiting {
			waiting = append(waiting, c.Name)
		}
		since := "-"
		if !i.Since.IsZero() {
			since = now.Sub(i.Since).Truncate(time.Second).String()
		}
		rows.Add(i.Name, dash(i.Holder), i.Token, since, dash(strings.Join(waiting, ",")), dash(singletonNote(i, now)))
	}
	return plain.Table(w, rows)
}

// dash returns others' text as one line, or "-" if there is none.
func dash(s string) string { return cmp.Or(plain.Text(s), "-") }

func singletonNote(i etcdlock.Info, now time.Time) string {
	var notes []string
	if i.Unreadable != "" {
		notes = append(notes, "its record cannot be read: "+i.Unreadable)
	}
	if i.Paused {
		notes = append(notes, "paused")
	}
	if i.MoveTo != "" {
		notes = append(notes, "moving to "+i.MoveTo)
	}
	if age := now.Sub(i.Renewed); i.Holder != "" && age > i.TTL {
		notes = append(notes, fmt.Sprintf("not renewed for %v", age.Truncate(time.Second)))
	}
	if i.Holder == "" && i.Last != "" {
		note := "last held by " + i.Last
		if i.Ended != "" && (i.Ended != "paused" || !i.Paused) {
			note += ", " + i.Ended
		}
		notes = append(notes, note)
	}
	return strings.Join(notes, "; ")
}

var errNoSingleton = errors.New("no singleton of this name")

// getSingleton returns an error if there is no singleton with this name.
func getSingleton(ctx context.Context, c *cli.Context, client *etcdlock.Client, name string, stale bool) (etcdlock.Info, error) {
	if _, err := etcdlock.Prefix(name); err != nil {
		return etcdlock.Info{}, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	info, err := etcdlock.Get(ctx, client, name, stale)
	if err != nil {
		return info, unreachable(c, err)
	}
	if info.Name == "" {
		return info, exitcode.Errorf(exitcode.Failed, "%q: %w", name, errNoSingleton).WithHint("%s", again(c, "ls"))
	}
	return info, nil
}

// withSingleton does what move, pause and resume have in common.
func withSingleton(c *cli.Context, f func(ctx context.Context, client *etcdlock.Client, lock *etcdlock.Lock, info etcdlock.Info) error) error {
	if c.NArg() != 1 {
		return exitcode.Errorf(exitcode.Usage, "%s takes one name, but got %d arguments", c.Command.Name, c.NArg()).WithHint("%s", again(c, "ls"))
	}
	client, err := singletonClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	info, err := getSingleton(ctx, c, client, c.Args().First(), false)
	if err != nil {
		return err
	}
	if err := etcdlock.Usable(info.Name); err != nil {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("%s", again(c, "rm", info.Name))
	}
	lock, err := client.Lock(info.Name)
	if err != nil {
		return err
	}
	if info.Unreadable != "" {
		prefix, _ := etcdlock.Prefix(info.Name) // cannot fail: Lock accepted the name
		return exitcode.Errorf(exitcode.Failed, "%s: no podmaster can read its record: %s", info.Name, info.Unreadable).
			WithHint("stop its podmasters, then: etcdctl del --prefix %s", plain.Word(prefix))
	}
	return f(ctx, client, lock, info)
}

// by is who gave an order, for those who read it later.
func by() string {
	who := person(os.Getenv)
	host, err := os.Hostname()
	if err != nil {
		return who
	}
	return who + " on " + host
}

func singletonMove(c *cli.Context, e *env) error {
	return withSingleton(c, func(ctx context.Context, client *etcdlock.Client, lock *etcdlock.Lock, info etcdlock.Info) error {
		if info.Paused {
			return refusePaused(c, info.Name)
		}
		to, err := moveTarget(c, info, c.String("to"))
		if err != nil || to == info.Holder {
			if err == nil {
				fmt.Fprintf(e.stderr, "%s already holds %s\n", to, info.Name)
			}
			return err
		}
		if c.Bool("dry-run") {
			fmt.Fprintf(e.stdout, "would move %s from %s to %s\n", info.Name, dash(info.Holder), plain.Text(to))
			return nil
		}
		start := time.Now()
		switch err := lock.Move(ctx, to, by()); {
		case errors.Is(err, etcdlock.ErrPaused):
			return refusePaused(c, info.Name)
		case err != nil:
			return unreachable(c, err)
		}
		now, ok := awaitSingleton(ctx, client, info.Name, func(i etcdlock.Info) bool { return i.Holder == to && i.Token > info.Token })
		if !ok {
			return exitcode.Errorf(exitcode.TimedOut, "%s did not move to %s within %v: the holder is %s, token %d. The move stays pending until it completes or you cancel it",
				info.Name, to, c.Duration("timeout"), cmp.Or(plain.Text(now.Holder), "nobody"), now.Token).WithHint("%s", again(c, "resume", info.Name))
		}
		fmt.Fprintf(e.stdout, "%s is held by %s, token %d, after %v\n", info.Name, plain.Text(to), now.Token, time.Since(start).Round(time.Millisecond))
		return nil
	})
}

// refusePaused refuses a move that would end a pause, for which there may be a reason.
func refusePaused(c *cli.Context, name string) error {
	return exitcode.Errorf(exitcode.Refused, "%s is paused: a move would start it again", name).WithHint("%s", again(c, "resume", name))
}

// moveTarget checks the candidate that the user named, or picks the first in line.
func moveTarget(c *cli.Context, info etcdlock.Info, to string) (string, error) {
	var names []string
	for _, cand := range info.Waiting {
		names = append(names, cand.Name)
		if cand.Name == to {
			return to, nil
		}
	}
	switch {
	case to == info.Holder && to != "":
		return to, nil
	case len(names) == 0:
		return "", exitcode.Errorf(exitcode.Refused, "%s has no other candidate, so a move would only stop it; first start a podmaster with --key %s elsewhere", info.Name, info.Name).
			WithHint("%s", again(c, "ls", info.Name))
	case to != "":
		return "", exitcode.Errorf(exitcode.Refused, "%q is not a candidate for %s, only %s: the move would only stop it", to, info.Name, plain.Text(strings.Join(names, ", "))).
			WithHint("%s", again(c, "move", info.Name, "--to", names[0]))
	default:
		return names[0], nil
	}
}

func singletonPause(c *cli.Context, e *env) error {
	return withSingleton(c, func(ctx context.Context, client *etcdlock.Client, lock *etcdlock.Lock, info etcdlock.Info) error {
		if c.Bool("dry-run") {
			fmt.Fprintf(e.stdout, "would stop %s on %s and keep it off\n", info.Name, dash(info.Holder))
			return nil
		}
		if !c.Bool("yes") {
			ok, err := confirm(e, fmt.Sprintf("Stop %s everywhere until `hactl singleton resume %s`?", info.Name, info.Name))
			if err != nil || !ok {
				return err
			}
		}
		if err := lock.Pause(ctx, by()); err != nil {
			return unreachable(c, err)
		}
		var watch holderWatch
		now, ok := awaitSingleton(ctx, client, info.Name, func(i etcdlock.Info) bool {
			return i.Paused && (i.Holder == "" || watch.see(i, lease.Boottime{}.Now()) == dead)
		})
		switch {
		case !ok:
			return exitcode.Errorf(exitcode.TimedOut, "the pause of %s is set, but %s still held it after %v, token %d",
				info.Name, dash(now.Holder), c.Duration("timeout"), now.Token).WithHint("%s", again(c, "ls", info.Name))
		case now.Holder != "":
			fmt.Fprintf(e.stdout, "%s is paused; its last holder %s has shown no sign of life for %v\n", info.Name, plain.Text(now.Holder), watch.silence.Round(time.Second))
		default:
			fmt.Fprintf(e.stdout, "%s is paused\n", info.Name)
		}
		return nil
	})
}

func singletonResume(c *cli.Context, e *env) error {
	return withSingleton(c, func(ctx context.Context, client *etcdlock.Client, lock *etcdlock.Lock, info etcdlock.Info) error {
		if !info.Paused && info.MoveTo == "" {
			fmt.Fprintf(e.stderr, "%s is not paused\n", info.Name)
			return nil
		}
		if c.Bool("dry-run") {
			fmt.Fprintf(e.stdout, "would let %s run again\n", info.Name)
			return nil
		}
		if err := lock.Unpause(ctx); err != nil {
			return unreachable(c, err)
		}
		if len(info.Waiting) == 0 && info.Holder == "" {
			fmt.Fprintf(e.stdout, "%s is no longer paused, but has no candidate to run it\n", info.Name)
			return nil
		}
		var watch holderWatch
		watch.see(info, lease.Boottime{}.Now())
		state := unknown
		now, ok := awaitSingleton(ctx, client, info.Name, func(i etcdlock.Info) bool {
			state = watch.see(i, lease.Boottime{}.Now())
			return state == alive || state == dead && len(i.Waiting) == 0
		})
		switch {
		case !ok:
			return exitcode.Errorf(exitcode.TimedOut, "%s is no longer paused, but no candidate took it within %v",
				info.Name, c.Duration("timeout")).WithHint("%s", again(c, "ls", info.Name))
		case state == dead:
			fmt.Fprintf(e.stdout, "%s is no longer paused, but has no candidate to run it; its last holder %s has shown no sign of life for %v\n",
				info.Name, plain.Text(now.Holder), watch.silence.Round(time.Second))
		default:
			fmt.Fprintf(e.stdout, "%s is held by %s, token %d\n", info.Name, plain.Text(now.Holder), now.Token)
		}
		return nil
	})
}

// holderState is what is known about a singleton's holder.
type holderState int

const (
	unknown holderState = iota // there is no holder, or it was not watched long enough
	alive                      // it renewed or took the lock while we watched
	dead                       // it did neither for longer than a term lasts
)

// holderWatch watches a holder for signs of life. The record of a dead holder does not change until a
// candidate takes over, and its times are from another machine's clock.
type holderWatch struct {
	token, beat int64
	at          time.Duration // when these were first seen, by our own clock
	silence     time.Duration // how long they have not changed
	seen        bool
}

// see records what was read at the time now.
func (v *holderWatch) see(i etcdlock.Info, now time.Duration) holderState {
	moved := v.seen && (i.Token != v.token || i.Beat != v.beat)
	if !v.seen || moved {
		v.token, v.beat, v.at, v.seen = i.Token, i.Beat, now, true
	}
	v.silence = now - v.at
	switch {
	case i.Holder == "":
		return unknown
	case moved:
		return alive
	case v.silence > i.TTL+i.TTL/10+i.Delay+500*time.Millisecond: // clocks differ in speed, by at most 1 % unless --max-skew says otherwise
		return dead
	}
	return unknown
}

// awaitSingleton asks until good returns true, or until ctx ends (false).
func awaitSingleton(ctx context.Context, client *etcdlock.Client, name string, good func(etcdlock.Info) bool) (etcdlock.Info, bool) {
	var last etcdlock.Info
	for {
		info, err := etcdlock.Get(ctx, client, name, false)
		if err == nil {
			if last = info; good(info) {
				return info, true
			}
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return last, false
		}
	}
}
