package jointoken

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
)

// Options is what the functions of this package need.
type Options struct {
	Layout layout.Layout
	// Etcd is where the cluster's token is; nil: at the configured members, with this master's certificate.
	Etcd     *etcdclient.Config
	Until    time.Time     // when a new token expires; zero: never
	Node     string        // the only node that a new worker token admits, once; empty: any number of any name
	Timeout  time.Duration // for etcd and the API servers; it starts again after a question
	DryRun   bool
	Confirm  steps.Confirm // called before a token is invalidated
	Progress io.Writer
}

// Rotate gives the cluster a new control-plane join token, which invalidates the old one.
func Rotate(ctx context.Context, o Options) error {
	if err := master.MayAdmit(o.Layout); err != nil {
		return err
	}
	t, err := open(o)
	if err != nil {
		return err
	}
	defer t.close()
	if o.DryRun {
		return t.dryRun(ctx, "give all %d masters a new token, valid %s, and write it to %s", len(t.cluster.Masters), untilWords(o.Until), t.file())
	}
	if yes, err := o.Confirm("Replace the token, so that no machine can join with the old one?"); err != nil || !yes {
		return err
	}
	text := pki.NewToken(o.Until)
	if err := t.put(ctx, text); err != nil {
		return err
	}
	// The agent does the same, but whoever copies the file next need not wait for it.
	if err := pki.WriteToken(t.file(), text); err != nil {
		return fmt.Errorf("the token was rotated, but not written here: %w", err)
	}
	fingerprint, err := pki.TokenFingerprint(text)
	if err != nil {
		return err
	}
	fmt.Fprintf(o.Progress, "the token is now %s, valid %s; the other masters' agents write it to their %s\n",
		fingerprint, untilWords(o.Until), t.cluster.Token.File)
	fmt.Fprintf(o.Progress, "to let a machine join, copy %s to it\n", t.file())
	return nil
}

// Revoke removes the cluster's control-plane join token, so that no machine can join as a master.
func Revoke(ctx context.Context, o Options) error {
	t, err := open(o)
	if err != nil {
		return err
	}
	defer t.close()
	if o.DryRun {
		return t.dryRun(ctx, "remove the token from all %d masters: %s", len(t.cluster.Masters), t.cluster.Token.File)
	}
	if yes, err := o.Confirm("Remove the token, so that no machine can join until it is rotated?"); err != nil || !yes {
		return err
	}
	if err := t.put(ctx, ""); err != nil {
		return err
	}
	if err := pki.WriteToken(t.file(), ""); err != nil {
		return fmt.Errorf("the token was revoked, but is still here: %w", err)
	}
	fmt.Fprintln(o.Progress, "the token is revoked; the other masters' agents empty their files")
	return nil
}

// session is a master's configuration, and its connection to the token in etcd.
type session struct {
	Options
	cluster *config.Cluster
	client  *clientv3.Client
	tokens  *token.Store // nil on a machine that is not a master yet
}

func open(o Options) (*session, error) {
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return nil, err
	}
	key, err := connect.GossipKey(o.Layout)
	if err != nil {
		return nil, err
	}
	t := &session{Options: o, cluster: cluster}
	if t.client, err = t.connect(); err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	if t.tokens, err = token.New(t.client, key, cluster.Name); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *session) connect() (*clientv3.Client, error) {
	if t.Etcd != nil {
		return etcdclient.New(*t.Etcd)
	}
	return connect.Etcd(t.Layout, t.cluster.EtcdClientURLs()...)
}

func (t *session) close() { _ = t.client.Close() }

func (t *session) file() string { return t.Layout.Under(t.cluster.Token.File) }

// dryRun ends a dry run: it checks that etcd responds, and prints what the real run would do.
func (t *session) dryRun(ctx context.Context, format string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	if _, err := t.tokens.Get(ctx); err != nil && !errors.Is(err, token.ErrSealed) {
		return t.etcdError(err)
	}
	fmt.Fprintln(t.Progress, "would", fmt.Sprintf(format, args...))
	return nil
}

// put writes a token to etcd; empty: none. It returns an error if somebody else's has already replaced
// it.
func (t *session) put(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	by, err := os.Hostname()
	if err != nil {
		return err
	}
	if err := t.tokens.Put(ctx, token.Spec{Token: text, At: time.Now().UTC(), By: by}); err != nil {
		return t.etcdError(err)
	}
	o, err := t.tokens.Get(ctx)
	if err != nil {
		return t.etcdError(err)
	}
	if o == nil || o.Token != text {
		return exitcode.Errorf(exitcode.Failed, "somebody else changed the token at the same time").WithHint("hactl token ls%s", t.Layout.RootFlag())
	}
	return nil
}

func (t *session) etcdError(err error) error {
	if errors.Is(err, token.ErrSealed) {
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("compare pki/hactl/gossip.key with another master's; hactl token rotate writes a new token")
	}
	return unreachable(t.Layout, err)
}

func unreachable(l layout.Layout, err error) error {
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status%s; then the same command again", l.RootFlag())
}

func untilWords(until time.Time) string {
	if until.IsZero() {
		return "indefinitely"
	}
	return "until " + until.UTC().Format(time.RFC3339)
}
