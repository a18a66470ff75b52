package stream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/backlog"
)

// Goal is how many seconds of writes may be missing in a destination.
const Goal = 5 * time.Second

const (
	// callWait is how long etcd may take to answer. The next tick asks again.
	callWait = time.Second
	// lockTTL is how long the others wait for a writer that has died, in seconds.
	lockTTL = 3

	// These count in ticks.
	recordEvery = 30 // between two records in the ledger, unless something happens
	filesEvery  = 10 // between two looks at the master's files
	retryAfter  = 5  // after a failure
)

// Config says what a Writer copies, and where to.
type Config struct {
	URL    string // of the destination, as configured
	Master string
	// Open returns the destination. It is called again after a failure, since its credentials may have changed.
	Open   func() (backup.Target, error)
	Etcd   *clientv3.Client // connected to this master's member
	Ledger *ledger.Ledger   // on the same connection
	Prefix string           // of Kubernetes' keys, such as /registry
	Keys   func(context.Context) (Keys, error)
	// Backlog reads past changes from the same member.
	Backlog func(ctx context.Context, from int64) (*backlog.Page, error)
	// Save makes a full backup in all destinations. It returns ledger.ErrBusy while another one is made.
	Save      func(context.Context) error
	Retention chain.Retention

	Tick   time.Duration // how long a change may wait for others; default 1s
	Linger time.Duration // the same for heartbeats; default 1m, which is well within the history that etcd keeps
	Buffer int           // how many bytes may wait for the destination; default 64 MiB
}

// Keys are what a master's disk contributes to a chain.
type Keys struct {
	Files      map[string][]byte // as in a full backup
	Kubernetes string            // as in its manifest
	Recipients []age.Recipient
	Identities []age.Identity // they open the chain's last piece
}

// Writer is one master's part in the continuous backup to one destination.
type Writer struct {
	cfg      Config
	timeline timeline
	lease    clientv3.LeaseID // of the lock; 0: it is not held
	sealer   chain.Sealer

	state    ledger.Stream
	recorded ledger.Stream // what the ledger has
}

// New returns a Writer without starting anything.
func New(cfg Config) *Writer {
	cfg.Tick, cfg.Linger, cfg.Buffer = cmp.Or(cfg.Tick, time.Second), cmp.Or(cfg.Linger, time.Minute), cmp.Or(cfg.Buffer, 64<<20)
	return &Writer{cfg: cfg, state: ledger.Stream{URL: cfg.URL, Master: cfg.Master}}
}

// Run writes whenever no other master does, until ctx ends. It reports its failures in the ledger.
func (w *Writer) Run(ctx context.Context) {
	var notBefore time.Time
	for ok := true; ok; ok = sleep.For(ctx, w.cfg.Tick) {
		all, err := w.poll(ctx)
		switch {
		case err != nil:
			continue
		case w.rival(all) != "":
			w.state.Failed = nil
		case time.Now().After(notBefore):
			err := w.serve(ctx, all)
			w.unlock(ctx)
			w.state.Current = false
			if err != nil && ctx.Err() == nil {
				w.fail(err)
				notBefore = time.Now().Add(retryAfter * w.cfg.Tick)
			}
		}
		if w.state.Failed != nil {
			w.record(ctx, recordEvery)
		} else {
			w.record(ctx, 0)
		}
	}
}

// poll reads the ledger, and notes the cluster's revision.
func (w *Writer) poll(ctx context.Context) (ledger.Streams, error) {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	asked := time.Now()
	all, err := w.cfg.Ledger.Streams(ctx)
	if err != nil {
		return all, err
	}
	w.timeline.add(sample{all.Revision, asked, time.Now()})
	if all.ID == "" {
		_, err := w.cfg.Ledger.ID(ctx)
		return all, cmp.Or(err, errNewID)
	}
	if all.ID != w.state.ID {
		was := all.Of(w.cfg.Master, w.cfg.URL)
		w.state = ledger.Stream{
			URL: w.cfg.URL, Master: w.cfg.Master, ID: all.ID, OwnDisk: w.state.OwnDisk || was.OwnDisk, Safe: was.Safe, Broke: cmp.Or(w.state.Broke, was.Broke),
		}
		w.recorded = was
	}
	return all, nil
}

var errNewID = errors.New("the backups have got a new ID")

// rival returns the master that writes instead of this one; empty: none.
func (w *Writer) rival(all ledger.Streams) string {
	if writer := all.Writer(w.state); writer != w.cfg.Master {
		return writer
	}
	return ""
}

// lock takes the lock if it is free, or keeps it. Losing it does no harm, so errors are ignored.
func (w *Writer) lock(ctx context.Context, all ledger.Streams) {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	switch writer := all.Writer(w.state); {
	case writer == w.cfg.Master && w.lease != 0:
		_, _ = w.cfg.Etcd.KeepAliveOnce(ctx, w.lease)
	case writer == "":
		w.lease = 0
		if granted, err := w.cfg.Etcd.Grant(ctx, lockTTL); err == nil {
			if ok, err := w.cfg.Ledger.LockStream(ctx, w.state, granted.ID); ok || err != nil { // it may have been applied
				w.lease = granted.ID
			}
		}
	default:
		w.lease = 0
	}
}

func (w *Writer) unlock(ctx context.Context) {
	if w.lease == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callWait)
	defer cancel()
	_, _ = w.cfg.Etcd.Revoke(ctx, w.lease) // if this fails, the lease expires
	w.lease = 0
}

func (w *Writer) fail(err error) {
	w.state.Failed = ledger.KeepSince(w.state.Failed, &ledger.Failure{Since: time.Now().UTC(), Error: err.Error(), Hint: exitcode.HintOf(err)})
}

// record writes the state to the ledger if something has happened, or after so many ticks; 0: not for time alone.
func (w *Writer) record(ctx context.Context, every time.Duration) {
	s, was := w.state, w.recorded
	news := s.Current != was.Current || s.NoBase != was.NoBase || s.Began != was.Began ||
		(s.Failed == nil) != (was.Failed == nil) || (s.Broke == nil) != (was.Broke == nil)
	timeUp := every != 0 && time.Since(was.At).Abs() >= every*w.cfg.Tick
	if !news && !timeUp {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	s.At = time.Now()
	if w.cfg.Ledger.PutStream(ctx, s) == nil { // otherwise the next tick tries again
		w.recorded = s
	}
}
