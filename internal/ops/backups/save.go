package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
)

// SaveOptions say where Save puts a backup.
type SaveOptions struct {
	// To is a new file, a destination, or "-" for Stdout; empty: all configured destinations.
	To     string
	Stdout io.Writer
	// Due is set for a scheduled backup: the time of the last attempt that the agent knew of.
	Due    *time.Time
	DryRun bool
}

// Save makes a backup. The result is nil if it went to Stdout, or in a dry run.
func (c *Client) Save(ctx context.Context, o SaveOptions) (*job.Result, error) {
	// A backup needs 20 MiB, however large the data is. The limit makes the garbage collector run
	// before much garbage piles up on top of that.
	debug.SetMemoryLimit(32 << 20)
	if err := notADirectory(o.To, exitcode.Refused); err != nil {
		return nil, err
	}
	if err := c.checkQuorum(ctx); err != nil {
		return nil, err
	}
	warnings := master.NotBackedUp(c.cluster)
	if o.Due == nil { // the agent would mistake them for the error
		for _, w := range warnings {
			c.say("warning: %s", w)
		}
	}
	var r job.Result
	var err error
	switch {
	case o.DryRun:
		return nil, c.planSave(o.To)
	case o.To == "-":
		m, err := c.job.Write(ctx, o.Stdout)
		if err == nil {
			c.say("%s at revision %d, %d keys", m.Cluster, m.Revision, m.Keys)
		}
		return nil, err
	case o.To == "":
		r, err = c.saveConfigured(ctx, o.Due)
	case strings.Contains(o.To, "://"):
		r, err = c.saveTo(ctx, o.To)
	default:
		r, err = c.saveFile(ctx, o.To)
	}
	if err != nil {
		return nil, err
	}
	r.Warnings = warnings
	return &r, nil
}

// planSave checks that the master's files can be read, and says where the backup would go.
func (c *Client) planSave(to string) error {
	files, err := master.BackupFiles(c.cfg.Layout, c.cluster)
	if err != nil {
		return err
	}
	if to != "" && to != "-" && exists(to) {
		return fmt.Errorf("%s: %w", to, fs.ErrExist)
	}
	c.say("would save etcd's data and %d files to %s; nothing was changed", len(files), cmp.Or(to, strings.Join(c.cluster.Etcd.Backup.To, ", "), "no destination"))
	return nil
}

func (c *Client) saveFile(ctx context.Context, path string) (job.Result, error) {
	m, err := c.job.SaveFile(ctx, path)
	if err != nil {
		return job.Result{}, err
	}
	fi, err := os.Stat(path)
	if err != nil {
		return job.Result{}, err
	}
	return job.Result{Name: filepath.Base(path), Size: fi.Size(), Manifest: m, Destinations: []job.Stored{{Destination: path}}}, nil
}

func (c *Client) saveTo(ctx context.Context, destination string) (job.Result, error) {
	u, err := url.Parse(destination)
	created := err == nil && u.Scheme == "dir" && !exists(u.Path)
	r, err := c.job.SaveTo(ctx, destination)
	if err == nil && created { // it may be a typo, or a share that is not mounted
		c.say("%s did not exist, and was created", u.Path)
	}
	return r, err
}

func (c *Client) saveConfigured(ctx context.Context, due *time.Time) (r job.Result, err error) {
	if due != nil {
		r, err = c.job.SaveDue(ctx, *due)
	} else {
		r, err = c.saveInTurn(ctx)
	}
	if errors.Is(err, ledger.ErrBusy) {
		return r, exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("hactl backup ls shows it once it is complete").WithReason(exitcode.BackupBusy)
	}
	for i := range r.Destinations {
		r.Destinations[i].Destination = belowRoot(c.cfg.Layout, r.Destinations[i].Destination)
	}
	return r, err
}

// busyLimit is how long a command waits for a backup that is in progress, such as a scheduled one.
const busyLimit = 2 * time.Minute

// saveInTurn makes a backup after the one that is in progress, which may lack the latest writes.
func (c *Client) saveInTurn(ctx context.Context) (r job.Result, err error) {
	tell := sync.OnceFunc(func() { c.say("waiting for the backup that is being made") })
	busy := func(err error) bool { return errors.Is(err, ledger.ErrBusy) }
	err = steps.Wait{Every: time.Second, Patience: busyLimit, Passing: busy, Say: func(string) { tell() }}.Retry(ctx, func(ctx context.Context) (err error) {
		r, err = c.job.Save(ctx)
		return err
	})
	return r, err
}

// Copied is what `backup copy -o json` prints: a contract, see docs/reference/json.md.
type Copied struct {
	Names  []string `json:"copied"`
	DryRun bool     `json:"dryRun,omitempty"`
}

// Copy fetches the newest backups from the other masters, if no share or bucket has them. Once it has
// begun, it returns what it copied even with an error.
func (c *Client) Copy(ctx context.Context, dryRun bool) (*Copied, error) {
	if err := c.checkQuorum(ctx); err != nil {
		return nil, err
	}
	var peers []job.Peer
	for _, m := range c.cluster.OtherMasters(c.cfg.Master) {
		agent, err := api.ClientOf(c.cfg.Layout, c.cluster, m)
		if err != nil {
			return nil, err
		}
		defer agent.Close()
		peers = append(peers, job.Peer{Name: m.Name, Open: func(ctx context.Context, path string) (io.ReadCloser, error) {
			r, err := agent.Open(ctx, path)
			if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Code == http.StatusNotFound {
				return nil, fmt.Errorf("%w: %w", fs.ErrNotExist, err)
			}
			return r, err
		}})
	}
	names, err := c.job.Copy(ctx, peers, dryRun)
	return &Copied{append([]string{}, names...), dryRun}, err
}
