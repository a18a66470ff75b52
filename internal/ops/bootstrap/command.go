package bootstrap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
)

// command is what all commands of this package share while they run.
type command struct {
	*steps.Runner
	cfg     Config
	cluster *config.Cluster
	self    config.Master
	journal *journal
	late    sync.Map // the members that sayLate has named during this step
	result  Result
}

func newCommand(cfg Config) command {
	if cfg.Progress == nil {
		cfg.Progress = io.Discard
	}
	if cfg.Logger == nil {
		cfg.Logger = logging.Discard()
	}
	if cfg.File == "" {
		cfg.File = cfg.Layout.ConfigFile()
	}
	if cfg.Witnesses == nil {
		cfg.Witnesses = func(ctx context.Context, c *config.Cluster) api.Witnesses {
			return api.AskWitnesses(ctx, c, cfg.Layout, cfg.Logger)
		}
	}
	return command{Runner: steps.NewRunner(cfg.Progress, cfg.Journaled), cfg: cfg}
}

// openJournal starts the journal of the command called name, and returns the previous command's
// record.
func (c *command) openJournal(name string) (last Record, err error) {
	if c.journal, last, err = openJournal(c.cfg.Layout, name); err != nil {
		return Record{}, err
	}
	c.journal.Master, c.Journal = c.self.Name, c.journal
	return last, nil
}

// sayResuming says so if the previous run of this command was interrupted.
func (c *command) sayResuming(last Record) {
	if cut := last.InterruptedAt(); cut != "" && last.Command == c.journal.Command {
		c.Say("continuing: the previous run was interrupted at the step %s", cut)
	}
}

// runSteps runs the steps in order. It stops if this machine turns out to be a spare: the
// remaining steps follow when it replaces a master.
func (c *command) runSteps(ctx context.Context, all []steps.Step) error {
	for _, s := range all {
		if err := c.runStep(ctx, s); err != nil || c.result.Spare {
			return err
		}
	}
	return nil
}

// runStep runs one step, and adds it to the result.
func (c *command) runStep(ctx context.Context, s steps.Step) error {
	c.late.Clear()
	done, err := c.Run(ctx, s)
	c.result.Steps = append(c.result.Steps, done...)
	if err != nil && c.self.Name != "" {
		return fmt.Errorf("%s: %w", c.self.Name, err)
	}
	return err
}

// sayLate says that the command waits for the answer of an etcd member, once in each step.
func (c *command) sayLate(endpoint string) {
	if _, said := c.late.LoadOrStore(endpoint, true); said {
		return
	}
	for _, m := range c.cluster.Masters {
		if m.EtcdClientURL() == endpoint {
			endpoint = m.Name + " (" + endpoint + ")"
		}
	}
	c.Say("waiting: no response yet from the etcd member of %s", endpoint)
}

// timedOut returns the error of a wait that ended without success.
func timedOut(ctx context.Context, why, hint string) error {
	if err := ctx.Err(); !errors.Is(err, context.DeadlineExceeded) {
		return context.Cause(ctx)
	}
	e := exitcode.Errorf(exitcode.TimedOut, "timed out: %s", why)
	if hint == "" {
		hint = "run the same command again to continue, with a longer --timeout if needed"
	}
	return e.WithHint("%s", hint)
}

// pauseTime is the pause between two attempts at something that depends on others.
const pauseTime = 300 * time.Millisecond

func (c *command) etcdTLS() (*tls.Config, error) {
	files := etcdconf.ClientFiles(c.cfg.Layout)
	return pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
}

// admin returns an etcd client that can change members. It uses this machine's certificate.
func (c *command) admin() (*etcdadmin.Admin, error) {
	tlsConfig, err := c.etcdTLS()
	if err != nil {
		return nil, err
	}
	return etcdadmin.New(etcdadmin.Config{
		Endpoints: c.cluster.EtcdClientURLs(), TLS: tlsConfig, Logger: c.cfg.Logger, Late: c.sayLate,
	}), nil
}

func (c *command) etcdClient() (*clientv3.Client, error) {
	tlsConfig, err := c.etcdTLS()
	if err != nil {
		return nil, err
	}
	return etcdclient.New(etcdclient.Config{Endpoints: c.cluster.EtcdClientURLs(), TLS: tlsConfig})
}
