package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/pki"
)

// workerTokenFlags are the flags of hactl token create for workers' tokens.
func workerTokenFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "worker", EnvVars: []string{"HACTL_WORKER"}, Usage: "on a running master: make a token that only lets machines join as workers"},
		&cli.BoolFlag{Name: "discovery-file", EnvVars: []string{"HACTL_DISCOVERY_FILE"}, Usage: "with --worker: print a file for kubeadm join --discovery-file instead"},
		rootFlag(),
	}
}

// tokenCreateWorker prints a new token for workers.
func tokenCreateWorker(c *cli.Context, e *env) error {
	until, err := tokenUntil(c)
	if err != nil {
		return err
	}
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	t, err := newTicket(c.Context, l, cluster, until, "hactl token create --worker, on "+host)
	if err != nil {
		return err
	}
	if c.Bool("discovery-file") {
		_, err = e.stdout.Write(t.Kubeconfig(t.Servers[0], ""))
		return err
	}
	_, err = fmt.Fprintln(e.stdout, t)
	return err
}

// workerTokens lists the workers' tokens. There are none on a machine that is not a master; if no
// API server answers, it says so.
func workerTokens(ctx context.Context, e *env, l layout.Layout) []joining.Token {
	api, err := kube.API(l.Kubeconfig("super-admin"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var tokens []joining.Token
	if err == nil {
		defer api.Close()
		tokens, err = joining.Tokens(ctx, api)
	}
	if err != nil {
		fmt.Fprintln(e.stderr, plain.Text("cannot list the workers' tokens: "+err.Error()))
	}
	return tokens
}

func printWorkerTokens(out io.Writer, tokens []joining.Token, now time.Time) error {
	if len(tokens) == 0 {
		return nil
	}
	var rows plain.Rows
	rows.Add("WORKERS' TOKEN", "UNTIL", "LEFT", "NOTE")
	for _, t := range tokens {
		until, left := "no end", "-"
		if !t.Until.IsZero() {
			until, left = t.Until.Format(time.RFC3339), max(0, t.Until.Sub(now)).Round(time.Minute).String()
		}
		rows.Add(t.ID, until, left, t.Note)
	}
	fmt.Fprintln(out)
	return plain.Table(out, rows)
}

// tokenRevokeWorkers revokes the workers' tokens with the given ids.
func tokenRevokeWorkers(c *cli.Context, e *env) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	api, err := kube.API(layoutOf(c).Kubeconfig("super-admin"))
	if err != nil {
		return pki.WithHint(err)
	}
	defer api.Close()
	for _, id := range c.Args().Slice() {
		if c.Bool("dry-run") {
			fmt.Fprintf(e.stderr, "would revoke the worker token %s\n", id)
			continue
		}
		if err := joining.RevokeToken(ctx, api, id); err != nil {
			return revokeFailed(err)
		}
		fmt.Fprintf(e.stderr, "the worker token %s is revoked; nodes that joined with it stay\n", id)
	}
	return nil
}

func revokeFailed(err error) error {
	var answer *apiclient.Error
	switch {
	case errors.Is(err, joining.ErrNoToken):
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl token ls")
	case errors.As(err, &answer) || apiclient.ObstacleOf(err) != nil:
		return err
	}
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status; then the same command again")
}
