package collect

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

// backups asks every etcd member for its local record of the backups, because it matters most
// without a quorum. The newest record counts. It returns nil if no backups are configured, or
// nobody answers.
func (c *Collector) backups(ctx context.Context) *status.Backups {
	if len(c.cfg.Cluster.Etcd.Backup.To) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.call)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var newest ledger.State
	last := int64(-1)
	for _, url := range c.cfg.Cluster.EtcdClientURLs() {
		wg.Go(func() {
			client, err := c.dialEtcd(url)
			if err != nil {
				return // use the members that answer
			}
			defer client.Close()
			s, revision, err := ledger.Remembered(ctx, client)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && revision > last {
				newest, last = s, revision
			}
		})
	}
	wg.Wait()
	if last < 0 {
		return nil
	}
	return BackupsOf(c.cfg.Cluster.Etcd.Backup, newest)
}

// BackupsOf converts the masters' record for the report.
func BackupsOf(plan config.Backup, s ledger.State) *status.Backups {
	failure := func(f *ledger.Failure) *status.BackupFailure { return (*status.BackupFailure)(f) }
	newest := s.Newest()
	b := &status.Backups{
		Every: status.In(plan.Every), Began: s.Began, Made: newest.Made, Name: newest.Newest, Failed: failure(s.Failed), Destinations: []status.BackupDestination{},
		KeyKept: !s.KeyTaken.IsZero() || len(plan.Recipients) > 0,
	}
	for _, p := range s.Destinations {
		b.Destinations = append(b.Destinations, status.BackupDestination{
			URL: p.URL, Made: p.Made, Master: p.Master, Size: p.Size, OwnDisk: p.OwnDisk, Failed: failure(p.Failed), Unpruned: failure(p.Unpruned),
		})
	}
	for master, f := range s.Uncopied {
		if b.Uncopied == nil {
			b.Uncopied = map[string]*status.BackupFailure{}
		}
		b.Uncopied[master] = failure(f)
	}
	for _, url := range plan.To {
		if plan.Continuous {
			b.Continuous = append(b.Continuous, continuousOf(url, s, time.Now()))
		}
	}
	if r := s.TestRestore; r != nil {
		b.TestRestore = &status.TestRestore{At: r.At, Backup: r.Backup, Error: r.Error, Hint: r.Hint, Keys: r.Keys}
	}
	return b
}

// staleAfter is the age at which a failure is that of a master which is gone. Others repeat theirs.
const staleAfter = 5 * time.Minute

// continuousOf combines what the masters have said about a destination. The most recent state counts.
func continuousOf(url string, s ledger.State, now time.Time) status.ContinuousBackup {
	c, last := status.ContinuousBackup{URL: url, OwnDisk: strings.HasPrefix(url, "dir:")}, s.Began
	for _, p := range s.Destinations {
		if p.URL == url && !p.Made.IsZero() {
			c.OwnDisk, last = p.OwnDisk, p.Made
		}
	}
	unsaved := max(0, now.Sub(cmp.Or(last, now)))
	for _, m := range s.Streams {
		if m.URL != url {
			continue
		}
		if d, known := m.Unsaved(now); known && d < unsaved {
			unsaved = d
		}
		if m.Writer == m.Master && !c.Current {
			c.Master, c.Current, c.NoBase = m.Master, m.Current, m.NoBase
		}
		switch {
		case m.Broke == nil:
		case c.Broke == nil, m.Broke.Since.After(c.Broke.Since):
			c.Broke = &status.BackupFailure{Since: m.Broke.Since, Error: m.Master + ": " + m.Broke.Error}
		}
		// Another master's success makes up for a failure, unless each has its own directory.
		counts := m.OwnDisk || m.Writer == "" || m.Writer == m.Master
		if m.Failed != nil && now.Sub(m.At) < staleAfter && counts {
			c.Failed = &status.BackupFailure{Since: m.Failed.Since, Error: m.Master + ": " + m.Failed.Error, Hint: m.Failed.Hint}
		}
	}
	c.Unsaved = status.In(unsaved)
	return c
}
