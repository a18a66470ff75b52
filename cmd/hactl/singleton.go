package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/ops/singleton"
	"github.com/hactl/hactl/internal/status/event"
)

func singletonCommand(e *env) *cli.Command {
	timeout := envDuration("timeout", 30*time.Second, "how long to wait for the result")
	return &cli.Command{
		Name:  "singleton",
		Usage: "list and control what runs on one master at a time, such as the scheduler",
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list every singleton with its holder, fencing token and candidates", ArgsUsage: "[NAME…]",
				Flags:  append(singletonFlags(), jsonFlag("table"), envBool("stale", "show what the nearest etcd member knows, even without a quorum")),
				Action: func(c *cli.Context) error { return singletonLs(c, e) },
			},
			{
				Name: "move", Usage: "move a singleton to another master, without ever running two instances", ArgsUsage: "NAME",
				Flags: append(singletonFlags(), dryRunFlag(), timeout, envString("to", "candidate that should hold it; default: the first one in line")),
				Action: func(c *cli.Context) error {
					return withSingleton(c, e, func(a singleton.Admin, name string) error { return a.Move(c.Context, name, c.String("to")) })
				},
			},
			{
				Name: "pause", Usage: "stop a singleton everywhere until it is resumed", ArgsUsage: "NAME",
				Flags: append(singletonFlags(), dryRunFlag(), timeout),
				Action: func(c *cli.Context) error {
					return withSingleton(c, e, func(a singleton.Admin, name string) error { return a.Pause(c.Context, name) })
				},
			},
			{
				Name: "resume", Usage: "end a pause, or cancel a move", ArgsUsage: "NAME",
				Flags: append(singletonFlags(), dryRunFlag(), timeout),
				Action: func(c *cli.Context) error {
					return withSingleton(c, e, func(a singleton.Admin, name string) error { return a.Resume(c.Context, name) })
				},
			},
			{
				Name: "rm", Usage: "delete the record of a singleton that is no longer used", ArgsUsage: "NAME",
				Description: "Deletes the name's record from etcd. Refused while the singleton has a holder or a candidate, and while it is paused.\n" +
					"If its holder died, the command waits until its lease expires, as another candidate would.",
				Flags:  append(singletonFlags(), dryRunFlag(), timeout, jsonFlag("text")),
				Action: func(c *cli.Context) error { return singletonRm(c, e) },
			},
		},
	}
}

// singletonFlags say where etcd is; the default is this master's own configuration.
func singletonFlags() []cli.Flag {
	return []cli.Flag{
		rootFlag(),
		envString("etcd-servers", "etcd's client URLs, separated by commas; default: the masters' of cluster.yaml"),
		envString("etcd-cafile", "CA file; with --etcd-servers"),
		envString("etcd-certfile", "client certificate; with --etcd-servers"),
		envString("etcd-keyfile", "its key; with --etcd-servers"),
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

// withSingletons calls f with an administrator of the etcd that the flags name. It does not wait until
// etcd answers.
func withSingletons(c *cli.Context, e *env, f func(singleton.Admin) error) error {
	endpoints, tlsConfig, err := etcdPlace(c)
	if err != nil {
		return err
	}
	client, err := etcdlock.Dial(etcdlock.Config{Endpoints: endpoints, TLS: tlsConfig})
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	defer client.Close()
	return f(singleton.Admin{
		Client: client, Timeout: c.Duration("timeout"), By: by(), DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, refuseUnattended),
		Command: func(words ...string) string { return again(c, words...) }, Out: e.stdout, Notes: e.stderr,
	})
}

// withSingleton is withSingletons for a command whose only argument is a name.
func withSingleton(c *cli.Context, e *env, f func(a singleton.Admin, name string) error) error {
	if c.NArg() != 1 {
		return exitcode.Errorf(exitcode.Usage, "%s takes one name, but got %d arguments", c.Command.Name, c.NArg()).WithHint("%s", again(c, "ls"))
	}
	return withSingletons(c, e, func(a singleton.Admin) error { return f(a, c.Args().First()) })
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

func singletonLs(c *cli.Context, e *env) error {
	return withSingletons(c, e, func(a singleton.Admin) error {
		infos, err := a.List(c.Context, c.Args().Slice(), c.Bool("stale"))
		switch {
		case err != nil && len(infos) == 0:
			return err
		case asJSON(c):
			return cmp.Or(writeJSON(e.stdout, map[string]any{"singletons": infos}), err)
		}
		return cmp.Or(singleton.Table(e.stdout, infos, time.Now()), err)
	})
}

func singletonRm(c *cli.Context, e *env) error {
	return withSingleton(c, e, func(a singleton.Admin, name string) error {
		switch removed, err := a.Remove(c.Context, name); {
		case err != nil, !removed && !a.DryRun:
			return err
		case asJSON(c):
			return writeJSON(e.stdout, map[string]any{"name": name, "removed": removed})
		case removed:
			fmt.Fprintln(e.stdout, "removed", name)
		default:
			fmt.Fprintln(e.stdout, "would remove", name)
		}
		return nil
	})
}

// by is who gave an order, for those who read it later.
func by() string {
	who := event.Person(os.Getenv)
	host, err := os.Hostname()
	if err != nil {
		return who
	}
	return who + " on " + host
}
