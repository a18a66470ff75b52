package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
)

// defaultTokenTTL is long enough to set up a cluster, and short enough that a forgotten token is
// soon worthless.
const defaultTokenTTL = 24 * time.Hour

func tokenCommand(e *env) *cli.Command {
	ttl := &cli.DurationFlag{
		Name: "ttl", Value: defaultTokenTTL, EnvVars: []string{"HACTL_TTL"},
		Usage: "how long it is valid; 0: for ever",
	}
	return &cli.Command{
		Name:  "token",
		Usage: "manage the tokens with which machines join as masters or workers",
		Subcommands: []*cli.Command{
			{
				Name:  "create",
				Usage: "print a new token: 32 random bytes, an expiry time, a checksum",
				Description: "For a new cluster; on a running one, use `hactl token rotate`. Nothing is stored.\n" +
					"Keep it readable by root only, and copy it to every machine:\n" +
					"    (umask 077 && hactl token create > /etc/hactl/token)\n\n" +
					"With --worker, on a master of a running cluster: a token for hactl join --worker. Several machines may use it.",
				Flags:  append([]cli.Flag{ttl}, workerTokenFlags()...),
				Action: func(c *cli.Context) error { return tokenCreate(c, e) },
			},
			{
				Name:        "ls",
				Usage:       "show whether this master's token is valid, and until when, but never the token itself",
				Description: "TOKEN is a fingerprint, the same on every machine with the same token. Workers' tokens are listed by their ids.",
				Flags:       append(singletonFlags(), jsonFlag("table"), tokenTimeoutFlag()),
				Action:      func(c *cli.Context) error { return tokenLs(c, e) },
			},
			{
				Name:  "rotate",
				Usage: "give a running cluster a new token, which invalidates the old one",
				Description: "Runs on any master. The new token is stored encrypted in etcd, and each master's agent writes it to its token file. It\n" +
					"is not printed: copy the file to a machine that should join. After `token revoke`, or when a token has expired, this\n" +
					"makes joining possible again.",
				Flags:  append(singletonFlags(), ttl, dryRunFlag(), tokenTimeoutFlag()),
				Action: func(c *cli.Context) error { return tokenRotate(c, e) },
			},
			{
				Name:      "revoke",
				Usage:     "remove a running cluster's token, so that no machine can join as a master",
				ArgsUsage: "[ID…]",
				Description: "Runs on any master. Each master's agent empties its token file and closes the port through which machines join. The\n" +
					"masters themselves need no token. `hactl token rotate` makes a new one.\n\n" +
					"With the IDs of workers' tokens (hactl token ls), only these are revoked. Nodes that joined with them stay.",
				Flags:  append(singletonFlags(), dryRunFlag(), tokenTimeoutFlag(), yesFlag()),
				Action: func(c *cli.Context) error { return tokenRevoke(c, e) },
			},
		},
	}
}

func tokenTimeoutFlag() cli.Flag {
	return &cli.DurationFlag{Name: "timeout", Value: 10 * time.Second, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "how long etcd may take to answer"}
}

// tokenUntil is when a token made now expires; the zero time: never.
func tokenUntil(c *cli.Context) (time.Time, error) {
	ttl := c.Duration("ttl")
	switch {
	case ttl == 0:
		return time.Time{}, nil
	case ttl < time.Minute:
		return time.Time{}, exitcode.Errorf(exitcode.Usage, "--ttl %s: want a minute or more, or 0 for a token that never expires", ttl).
			WithHint("%s --ttl 24h", c.Command.HelpName)
	default:
		return time.Now().Add(ttl), nil
	}
}

func tokenCreate(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if c.Bool("worker") {
		return tokenCreateWorker(c, e)
	}
	if c.Bool("discovery-file") {
		return exitcode.Errorf(exitcode.Usage, "--discovery-file only goes with --worker").WithHint("hactl token create --worker --discovery-file")
	}
	until, err := tokenUntil(c)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(e.stdout, pki.NewToken(until))
	return err
}

// tokenTool is what the token commands on a master share.
type tokenTool struct {
	layout  layout.Layout
	cluster *config.Cluster
	orders  *token.Store // nil on a machine that is not a master yet
}

func (t tokenTool) file() string { return t.layout.Under(t.cluster.Token.File) }

// withToken calls f with this master's configuration and the token orders in etcd.
func withToken(c *cli.Context, f func(context.Context, tokenTool) error) error {
	if err := noArguments(c); err != nil {
		return err
	}
	t := tokenTool{layout: layoutOf(c)}
	var err error
	if t.cluster, err = config.Load(t.layout); err != nil {
		return err
	}
	store, err := pki.New(pki.Config{Dir: t.layout.PKI(), Cluster: t.cluster.Name})
	if err != nil {
		return err
	}
	key, err := store.ReadGossipKey()
	if err != nil {
		return err
	}
	endpoints, tlsConfig, err := etcdPlace(c)
	if err != nil {
		return err
	}
	client, err := newEtcdClient(endpoints, tlsConfig)
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	defer client.Close()
	if t.orders, err = token.New(client, key, t.cluster.Name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	return f(ctx, t)
}

// noEtcd adds an exit code and a hint to an error of etcd.
func noEtcd(err error) error {
	if errors.Is(err, token.ErrSealed) {
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("compare pki/hactl/gossip.key with another master's; hactl token rotate writes a new token")
	}
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status; then the same command again")
}

// order writes an order to etcd. It returns an error if somebody else's order has already replaced
// it.
func (t tokenTool) order(ctx context.Context, text string) (*token.Order, error) {
	by, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	if err := t.orders.Put(ctx, token.Order{Token: text, At: time.Now().UTC(), By: by}); err != nil {
		return nil, noEtcd(err)
	}
	o, err := t.orders.Get(ctx)
	if err != nil {
		return nil, noEtcd(err)
	}
	if o == nil || o.Token != text {
		return nil, exitcode.Errorf(exitcode.Failed, "somebody else changed the token at the same time").WithHint("hactl token ls")
	}
	return o, nil
}

func tokenRotate(c *cli.Context, e *env) error {
	until, err := tokenUntil(c)
	if err != nil {
		return err
	}
	return withToken(c, func(ctx context.Context, t tokenTool) error {
		if c.Bool("dry-run") {
			if _, err := t.orders.Get(ctx); err != nil && !errors.Is(err, token.ErrSealed) {
				return noEtcd(err)
			}
			fmt.Fprintf(e.stderr, "would give all %d masters a new token, good %s, and write it to %s\n", len(t.cluster.Masters), untilWords(until), t.file())
			return nil
		}
		text := pki.NewToken(until)
		if _, err := t.order(ctx, text); err != nil {
			return err
		}
		// The agent does the same; but now whoever copies the file next need not wait for it.
		if err := pki.WriteToken(t.file(), text); err != nil {
			return fmt.Errorf("the token was rotated, but not written here: %w", err)
		}
		print, err := pki.TokenFingerprint(text)
		if err != nil {
			return err
		}
		fmt.Fprintf(e.stderr, "the token is now %s, good %s; the other masters' agents write it to their %s\n", print, untilWords(until), t.cluster.Token.File)
		fmt.Fprintf(e.stderr, "to let a machine join, copy %s to it\n", t.file())
		return nil
	})
}

func untilWords(until time.Time) string {
	if until.IsZero() {
		return "for ever"
	}
	return "until " + until.UTC().Format(time.RFC3339)
}

func tokenRevoke(c *cli.Context, e *env) error {
	if c.Args().Present() {
		return tokenRevokeWorkers(c, e)
	}
	return withToken(c, func(ctx context.Context, t tokenTool) error {
		if c.Bool("dry-run") {
			if _, err := t.orders.Get(ctx); err != nil && !errors.Is(err, token.ErrSealed) {
				return noEtcd(err)
			}
			fmt.Fprintf(e.stderr, "would remove the token from all %d masters: %s\n", len(t.cluster.Masters), t.cluster.Token.File)
			return nil
		}
		if !c.Bool("yes") {
			if ok, err := confirm(e, "Remove the token, so that no machine can join until it is rotated?"); err != nil || !ok {
				return err
			}
			// The user may have taken a while to answer.
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(c.Context, c.Duration("timeout"))
			defer cancel()
		}
		if _, err := t.order(ctx, ""); err != nil {
			return err
		}
		if err := pki.WriteToken(t.file(), ""); err != nil {
			return fmt.Errorf("the token was revoked, but is still here: %w", err)
		}
		fmt.Fprintln(e.stderr, "the token is revoked; the other masters' agents empty their files")
		return nil
	})
}

// Values of tokenRow.Status: a contract.
const (
	tokenValid    = "valid"
	tokenExpired  = "expired"
	tokenMissing  = "missing"  // there is no file
	tokenUnusable = "unusable" // Problem says why
	tokenReplaced = "replaced" // etcd has another token, or none
)

// tokenRow is one row of `token ls -o json`: a contract, see docs/pki.md.
type tokenRow struct {
	File        string     `json:"file"`
	Fingerprint string     `json:"fingerprint"`     // empty without a usable file
	Until       *time.Time `json:"until,omitempty"` // missing: it never expires
	Status      string     `json:"status"`
	Confirmed   bool       `json:"confirmed"` // etcd was asked whether the token was replaced
	Problem     string     `json:"problem"`
}

type tokenReport struct {
	Tokens  []tokenRow      `json:"tokens"`
	Workers []joining.Token `json:"workers,omitempty"`
}

func tokenLs(c *cli.Context, e *env) error {
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	show := func(ctx context.Context, t tokenTool) error {
		row, workers := t.look(ctx, time.Now()), workerTokens(ctx, e, t.layout)
		if asJSON {
			return writeJSON(e.stdout, tokenReport{[]tokenRow{row}, workers})
		}
		return errors.Join(printToken(e.stdout, row, time.Now()), printWorkerTokens(e.stdout, workers, time.Now()))
	}
	if l := layoutOf(c); !isMaster(l) {
		if err := noArguments(c); err != nil {
			return err
		}
		cluster, err := config.Load(l)
		if err != nil {
			return err
		}
		return show(c.Context, tokenTool{layout: l, cluster: cluster})
	}
	return withToken(c, show)
}

// isMaster reports whether this machine has the masters' secrets, and so an etcd to ask.
func isMaster(l layout.Layout) bool {
	_, err := os.Stat(filepath.Join(l.PKI(), pki.GossipKeyFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// look examines the token in this master's file.
func (t tokenTool) look(ctx context.Context, now time.Time) tokenRow {
	row := tokenRow{File: t.file()}
	text, err := pki.ReadToken(row.File)
	if errors.Is(err, fs.ErrNotExist) {
		row.Status = tokenMissing
		if t.orders == nil {
			return row
		}
		o, err := t.orders.Get(ctx)
		row.Confirmed = err == nil
		switch {
		case err != nil:
			row.Problem = err.Error()
		case o != nil && o.Revoked():
			row.Problem = fmt.Sprintf("revoked on %s at %s", o.By, o.At.UTC().Format(time.RFC3339))
		case o != nil:
			row.Problem = "etcd has a newer one, which this master's agent has not written yet"
		}
		return row
	}
	if err == nil {
		row.Fingerprint, err = pki.TokenFingerprint(text)
	}
	if err != nil {
		row.Status, row.Problem = tokenUnusable, err.Error()
		return row
	}
	if until, err := pki.TokenUntil(text); err == nil && !until.IsZero() {
		until = until.UTC()
		row.Until = &until
	}
	row.Status = tokenValid
	if pki.TokenValid(text, now) != nil {
		row.Status = tokenExpired
	}
	if t.orders == nil {
		row.Problem = "this machine is not a master yet, so no cluster was asked"
		return row
	}
	err = t.orders.Good(ctx, text)
	row.Confirmed = err == nil || errors.Is(err, token.ErrNotGood)
	if err != nil {
		row.Problem = err.Error()
		if row.Confirmed {
			row.Status = tokenReplaced
		}
	}
	return row
}

func printToken(out io.Writer, r tokenRow, now time.Time) error {
	until, left, print := "-", "-", "-"
	if r.Fingerprint != "" {
		print, until = r.Fingerprint, "no end"
	}
	if r.Until != nil {
		until, left = r.Until.Format(time.RFC3339), max(0, r.Until.Sub(now)).Round(time.Minute).String()
	}
	note := r.Problem
	if note == "" {
		note = "-"
	}
	var rows plain.Rows
	rows.Add("FILE", "TOKEN", "UNTIL", "LEFT", "STATUS", "NOTE")
	rows.Add(r.File, print, until, left, r.Status, note)
	return plain.Table(out, rows)
}
