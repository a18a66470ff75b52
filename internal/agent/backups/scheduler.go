package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/command"
	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
)

const sourceBackup = "backup"

const (
	// checkEvery is the pause between two checks whether a backup is due.
	checkEvery = time.Minute
	// retryAfter is the pause after a failed backup, if that is shorter than the usual one.
	retryAfter = 10 * time.Minute
	// testRetryAfter is the pause after a failed test restore: by then there may be another
	// backup.
	testRetryAfter = time.Hour
	// headStart is how long the leader's agent lets the others go first with a backup, and a
	// master without the newest backup lets those that have it go first with a test restore.
	headStart = 2 * checkEvery
	// throttleFor is how long a test restore is throttled to very little CPU. That is enough for about 1 GB.
	throttleFor = 15 * time.Minute
)

// Scheduler makes the cluster's backups when they are due, on one master at a time. A separate
// process does the work, since it takes long and etcd's code may exit.
type Scheduler struct {
	part.Env
	Ledger *ledger.Ledger
	Plan   config.Backup
	Member *clientv3.Client // connected to this master's member
	Hactl  command.Func
	Copy   bool // there are other masters to copy backups from
	Urgent bool // a spare may wait for a test restore, so that is not throttled
	// Lost returns the masters that a spare is about to replace. That requires a recent test
	// restore.
	Lost func(ctx context.Context) []string
	// Deferral lets a scheduled test restore wait, since it starts a second etcd and API server.
	Deferral pressure.Deferral

	state       atomic.Pointer[ledger.State]
	copies      copying
	leftOut     []string // the warnings of the last backup
	testing     atomic.Bool
	background  sync.WaitGroup // test restores and copies
	neededSince time.Time      // when the test restore for Lost was first found to be missing; zero: it is not
}

// NewScheduler returns this master's Scheduler.
func NewScheduler(env part.Env, book *ledger.Ledger, lost func(context.Context) []string) *Scheduler {
	c, l := env.Cluster, env.Layout
	return &Scheduler{
		Env: env, Ledger: book, Plan: c.Etcd.Backup, Member: env.Etcd.Own(), Hactl: command.Hactl(env.UnderSystemd, properties(c, l)),
		Copy: len(c.Masters) > 1, Urgent: c.Etcd.ReplaceAfter > 0, Lost: lost, Deferral: env.Deferral("test restore"),
	}
}

// Run checks until ctx ends. The first check comes after a pause, since a machine that has just
// started is busy.
func (b *Scheduler) Run(ctx context.Context) error {
	defer b.background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // after a panic, too
	return supervise.Every(ctx, inject.Timer(checkEvery), b.check, func(why string) { b.Logger.Warn("cannot check whether backups are due", "err", why) })
}

// check makes or test-restores a backup if that is due.
func (b *Scheduler) check(ctx context.Context) error {
	if err := job.ClearScratch(b.Layout); err != nil {
		return fmt.Errorf("clean up after a test restore: %w", err)
	}
	short, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := b.Ledger.State(short)
	if err != nil {
		return err
	}
	if b.state.Swap(&s) == nil {
		b.register() // not earlier: 0 would mean that there never was a backup
	}
	if collect.ReadOutside(b.Layout).Why != "" {
		return nil // its keys and configuration are old, and say which backups to remove
	}
	if _, err := job.KeepRecoveryKey(short, b.Ledger, b.Layout); err != nil {
		return err
	}
	now := time.Now()
	if s.Began.IsZero() {
		if err := b.Ledger.Update(short, func(s *ledger.State) { s.Began = now.UTC().Truncate(time.Second) }); err != nil {
			return err
		}
	}
	if err := b.recordTroubles(short, s); err != nil {
		return err
	}
	if b.IsSpare {
		return nil // a spare makes no backups
	}
	b.copyIfDue(ctx, s)
	if saveDue(s, b.Plan, now) {
		if etcdconn.Leads(short, b.Member) && !saveDue(s, b.Plan, now.Add(-inject.Timer(headStart))) {
			return nil // a follower's agent tries first
		}
		b.save(ctx, s.Tried)
		return nil
	}
	has := slices.ContainsFunc(s.Destinations, func(p ledger.Destination) bool { return p.Master == b.Self.Name && p.Made.Equal(s.Last()) })
	mayBegin := has || testDue(s, b.Plan, now.Add(-inject.Timer(headStart))) // a master that has the backup gets a head start
	due := mayBegin && testDue(s, b.Plan, now)
	if !b.Deferral.Waits(short, due && !b.testing.Load(), now) && due {
		b.test(ctx)
		return nil
	}
	switch needed := earlyTestNeeded(s, b.Plan, now, b.Lost(short)); {
	case !needed:
		b.neededSince = time.Time{}
	case b.neededSince.IsZero():
		b.neededSince = now
		fallthrough
	default:
		if has || now.Sub(b.neededSince) >= inject.Timer(headStart) {
			b.test(ctx)
		}
	}
	return nil
}

// save makes a backup. The command itself records the result in the ledger.
func (b *Scheduler) save(ctx context.Context, tried time.Time) {
	began := time.Now()
	out, err := b.Hactl(ctx, b.args("save", "--gentle", "--name", b.Self.Name, "--due", tried.Format(time.RFC3339))...)
	if exitcode.ReasonOf(err) == exitcode.BackupBusy {
		return
	}
	if err == nil {
		b.warnOfLeftOut(out)
		err = incomplete(out)
	}
	b.recordResult("save", began, err)
}

// warnOfLeftOut logs the named files that a backup lacks, unless this agent's last one lacked them, too.
func (b *Scheduler) warnOfLeftOut(out []byte) {
	var r job.Result
	_ = json.Unmarshal(out, &r) // incomplete reports that
	for _, w := range r.Warnings {
		if !slices.Contains(b.leftOut, w) {
			b.Logger.Warn("a backup lacks a file that the configuration names", "detail", w)
		}
	}
	b.leftOut = r.Warnings
}

// incomplete returns what went wrong with a backup that was stored in at least one destination.
func incomplete(out []byte) error {
	var r job.Result
	if err := json.Unmarshal(out, &r); err != nil {
		return fmt.Errorf("its result cannot be read: %w", err)
	}
	var wrong []string
	for _, p := range r.Destinations {
		if p.Error != "" {
			wrong = append(wrong, "not stored everywhere: "+p.Error)
		}
		if p.Unpruned != "" {
			wrong = append(wrong, "old ones were not removed: "+p.Unpruned)
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	return errors.New(strings.Join(wrong, "; "))
}

func (b *Scheduler) args(command string, more ...string) []string {
	return slices.Concat([]string{"backup", command, "-o", "json"}, more, b.Layout.RootArgs())
}

func (b *Scheduler) recordResult(action string, began time.Time, err error) {
	b.Record(event.Event{Source: sourceBackup, Unit: "backup", Action: action, Reason: "due", Result: event.ResultOf(err), Took: time.Since(began).Seconds()})
}
