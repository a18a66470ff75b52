package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
)

const sourceBackup = "backup"

const (
	// backupCheckEvery is the pause between two checks whether a backup is due.
	backupCheckEvery = time.Minute
	// backupRetryAfter is the pause after a failed backup, if that is shorter than the usual one.
	backupRetryAfter = 10 * time.Minute
	// rehearsalRetryAfter is the pause after a failed test restore: by then there may be another
	// backup.
	rehearsalRetryAfter = time.Hour
	// backupHeadStart is how long the leader's agent lets the others go first with a backup, and a
	// master without the newest backup lets those that have it go first with a test restore.
	backupHeadStart = 2 * backupCheckEvery
	// calmFor is for how long a test restore uses hardly any processor time. That is enough for about a GB.
	calmFor = 15 * time.Minute
)

// backups makes the cluster's backups when they are due, on one master at a time. A separate
// program does the work, since it takes long and etcd's code may exit.
type backups struct {
	ledger *ledger.Ledger
	layout layout.Layout
	plan   config.Backup
	name   string
	self   *clientv3.Client // connected to this master's member
	run    func(ctx context.Context, args ...string) ([]byte, error)
	record func(event.Event)
	log    *slog.Logger
	state  atomic.Pointer[ledger.State]

	metrics prometheus.Registerer

	isSpare bool // a spare makes no backups
	// lost returns the masters that a spare is about to replace. That requires a recent test
	// restore.
	lost func(ctx context.Context) []string

	copies  copying
	leftOut []string // the warnings of the last backup

	calm        time.Duration // for how long a test restore uses hardly any processor time
	testing     atomic.Bool
	tests       sync.WaitGroup // test restores and copies
	neededSince time.Time      // when that test restore was first found to be missing; zero: it is not
}

func (a *Agent) newBackups() (*backups, error) {
	key, err := gossipKey(a.cfg.Layout)
	if err != nil {
		return nil, err
	}
	b := &backups{
		layout: a.cfg.Layout, plan: a.cfg.Cluster.Etcd.Backup, name: a.self.Name, self: a.etcd.members[a.index()],
		run: a.runHactl(func(self string, args []string) ([]string, error) {
			return backupProperties(a.cfg.Cluster, a.cfg.Layout, self, args[1])
		}),
		record: a.events.Record, log: a.cfg.Logger, metrics: a.registry,
		isSpare: a.isSpare, lost: a.toReplace, calm: calmFor,
	}
	b.copies.wanted = len(a.cfg.Cluster.Masters) > 1
	if a.cfg.Cluster.Etcd.ReplaceAfter > 0 {
		b.calm = 0 // a spare may wait for the result
	}
	if b.ledger, err = ledger.New(a.etcd.cluster, key, a.cfg.Cluster.Name); err != nil {
		return nil, err
	}
	return b, nil
}

// register registers the metrics that docs/backup.md lists.
func (b *backups) register() {
	gauge := func(name, help string, value func(ledger.State) float64) {
		b.metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return value(*b.state.Load()) }))
	}
	gauge("hactl_backup_last_success_timestamp_seconds", "When the cluster's newest stored backup was made; 0: never.", func(s ledger.State) float64 {
		if s.Last().IsZero() {
			return 0
		}
		return float64(s.Last().Unix())
	})
	gauge("hactl_backup_interval_seconds", "How often the cluster makes a backup; 0: never.", func(ledger.State) float64 {
		if len(b.plan.To) == 0 {
			return 0
		}
		return b.plan.Every.Seconds()
	})
	gauge("hactl_backup_places_failing", "Places that did not get the last backup.", func(s ledger.State) float64 {
		if s.Failed != nil {
			return float64(len(b.plan.To))
		}
		return count(s.Places, func(p ledger.Place) bool { return p.Failed != nil })
	})
	gauge("hactl_backup_prune_failing", "Places in which old backups cannot be removed.", func(s ledger.State) float64 {
		return count(s.Places, func(p ledger.Place) bool { return p.Unpruned != nil })
	})
	gauge("hactl_backup_rehearsal_failing", "1 when the newest backup could not be restored as a test.", func(s ledger.State) float64 {
		if s.Rehearsal != nil && s.Rehearsal.Error != "" {
			return 1
		}
		return 0
	})
}

func count(places []ledger.Place, which func(ledger.Place) bool) (n float64) {
	for _, p := range places {
		if which(p) {
			n++
		}
	}
	return n
}

// Run checks until ctx ends. The first check comes after a pause, since a machine that has just
// started is busy.
func (b *backups) Run(ctx context.Context) error {
	defer b.tests.Wait()
	return runEvery(ctx, backupCheckEvery, b.check, func(why string) { b.log.Warn("cannot check whether backups are due", "err", why) })
}

// check makes or test-restores a backup if that is due.
func (b *backups) check(ctx context.Context) error {
	if err := job.ClearScratch(b.layout); err != nil {
		return fmt.Errorf("clean up after a test restore: %w", err)
	}
	short, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := b.ledger.State(short)
	if err != nil {
		return err
	}
	if b.state.Swap(&s) == nil {
		b.register() // not earlier: 0 would mean that there never was a backup
	}
	if collect.ReadOutside(b.layout).Why != "" {
		return nil // its keys and configuration are old, and say which backups to remove
	}
	if _, err := job.KeepRecoveryKey(short, b.ledger, b.layout); err != nil {
		return err
	}
	now := time.Now()
	if s.Began.IsZero() {
		if err := b.ledger.Update(short, func(s *ledger.State) { s.Began = now.UTC().Truncate(time.Second) }); err != nil {
			return err
		}
	}
	if err := b.recordTroubles(short, s); err != nil {
		return err
	}
	if b.isSpare {
		return nil
	}
	b.copyIfDue(ctx, s)
	if saveDue(s, b.plan, now) {
		if b.leads(short) && !saveDue(s, b.plan, now.Add(-backupHeadStart)) {
			return nil // a follower's agent tries first
		}
		b.save(ctx, s.Tried)
		return nil
	}
	has := false
	for _, p := range s.Places {
		has = has || p.Master == b.name && p.Made.Equal(s.Last())
	}
	if rehearsalDue(s, b.plan, now) && (has || rehearsalDue(s, b.plan, now.Add(-backupHeadStart))) {
		b.test(ctx)
		return nil
	}
	switch needed := proofNeeded(s, b.plan, now, b.lost(short)); {
	case !needed:
		b.neededSince = time.Time{}
	case b.neededSince.IsZero():
		b.neededSince = now
		fallthrough
	default:
		if has || now.Sub(b.neededSince) >= backupHeadStart {
			b.test(ctx)
		}
	}
	return nil
}

// test restores a backup as a test in the background, unless that is already under way: it takes
// minutes, and backups must go on.
func (b *backups) test(ctx context.Context) {
	if !b.testing.CompareAndSwap(false, true) {
		return
	}
	b.tests.Go(func() {
		defer b.testing.Store(false)
		if err := b.rehearse(ctx); err != nil && ctx.Err() == nil {
			b.log.Warn("cannot restore a backup as a test", "err", err)
		}
	})
}

// proofNeeded reports whether the newest backup has to be test-restored early, because a spare
// may only replace a lost master after that. A failed one is tried again later.
func proofNeeded(s ledger.State, b config.Backup, now time.Time, lost []string) bool {
	failed := s.Rehearsal != nil && s.Rehearsal.Error != "" && now.Sub(s.Rehearsal.Ended()).Abs() < backupRetryAfter
	if newest := s.Newest().Newest; newest == "" || newest == s.Proven || failed {
		return false
	}
	return slices.ContainsFunc(lost, func(name string) bool {
		made, there := proven(s, name)
		return !there || !fresh(made, b.Every, now)
	})
}

// saveDue reports whether a backup is due. A last attempt in the future was made with a wrong
// clock, and is ignored.
func saveDue(s ledger.State, b config.Backup, now time.Time) bool {
	if len(b.To) == 0 {
		return false
	}
	pause := b.Every
	// If one place has the last backup, the others can wait: each further backup would push an old
	// one out of it.
	nowhere := len(s.Places) > 0 && !slices.ContainsFunc(s.Places, func(p ledger.Place) bool { return p.Failed == nil })
	if s.Failed != nil || nowhere {
		pause = min(pause, backupRetryAfter)
	}
	since := now.Sub(s.Tried)
	return since >= pause || since < -pause
}

// rehearsalDue reports whether a test restore of the newest backup is due.
func rehearsalDue(s ledger.State, b config.Backup, now time.Time) bool {
	every, err := b.RehearseEvery()
	if err != nil || every == 0 || s.Last().IsZero() {
		return false
	}
	if s.Rehearsal == nil {
		return now.Sub(s.Last()) >= 0
	}
	if s.Rehearsal.Error != "" {
		every = min(every, rehearsalRetryAfter)
		if s.Last().After(s.Rehearsal.At) {
			every = min(every, backupRetryAfter) // there is a new one to try
		}
	}
	since := now.Sub(s.Rehearsal.Ended())
	return since >= every || since < -every
}

func (b *backups) leads(ctx context.Context) bool {
	st, err := statusOf(ctx, b.self)
	return err == nil && st.Header != nil && st.Leader == st.Header.MemberId
}

// save makes a backup. The program itself records the result in the ledger.
func (b *backups) save(ctx context.Context, tried time.Time) {
	began := time.Now()
	out, err := b.run(ctx, b.args("save", "--gentle", "--name", b.name, "--due", tried.Format(time.RFC3339))...)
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
func (b *backups) warnOfLeftOut(out []byte) {
	var r job.Result
	_ = json.Unmarshal(out, &r) // incomplete reports that
	for _, w := range r.Warnings {
		if !slices.Contains(b.leftOut, w) {
			b.log.Warn("a backup lacks a file that the configuration names", "detail", w)
		}
	}
	b.leftOut = r.Warnings
}

// incomplete returns what went wrong with a backup that was stored in at least one place.
func incomplete(out []byte) error {
	var r job.Result
	if err := json.Unmarshal(out, &r); err != nil {
		return fmt.Errorf("its result cannot be read: %w", err)
	}
	var wrong []string
	for _, p := range r.Places {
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

func (b *backups) args(command string, more ...string) []string {
	args := append([]string{"backup", command, "-o", "json"}, more...)
	if b.layout.Root != "" {
		args = append(args, "--root", b.layout.Root)
	}
	return args
}

// verify restores the newest backup with the id as a test. That may happen in memory, and if memory
// runs out, the kernel kills this command first. The disk has enough room then.
func (b *backups) verify(ctx context.Context, id string) ([]byte, error) {
	args := b.args("verify", "--restore", "--gentle", "--calm", b.calm.String(), "--id", id)
	out, err := b.run(ctx, args...)
	var silent *exec.ExitError // a command that was not killed says why it ends
	if errors.As(err, &silent) && ctx.Err() == nil {
		return b.run(ctx, append(args, "--scratch", b.layout.Rehearsal())...)
	}
	return out, err
}

func (b *backups) rehearse(ctx context.Context) error {
	release, err := b.ledger.Lock(ctx, ledger.Rehearsing)
	if errors.Is(err, ledger.ErrBusy) {
		return nil
	}
	if err != nil {
		return err
	}
	defer release()
	ids, err := b.rehearsalIDs(ctx)
	if err != nil {
		return err
	}
	// Meanwhile other backups are made, and must not push this one out.
	if err := b.ledger.Update(ctx, func(s *ledger.State) { s.Testing = s.Newest().Newest }); err != nil {
		return err
	}
	began := time.Now()
	var out []byte
	for _, id := range ids {
		out, err = b.verify(ctx, id)
		if exitcode.ReasonOf(err) != exitcode.BackupNotFound {
			break
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	var v struct {
		Backup   string
		Restored struct {
			job.Rehearsed
			APIServer string
		}
	}
	if err == nil {
		err = json.Unmarshal(out, &v)
	}
	if err == nil && v.Restored.APIServer == "" {
		err = exitcode.Errorf(exitcode.Failed, "no kube-apiserver was found to try it with").WithHint("hactl kube ls, on %s", b.name)
	}
	r := &ledger.Rehearsal{At: began.UTC().Truncate(time.Second), Backup: v.Backup, Keys: v.Restored.Keys, Took: time.Since(began).Seconds()}
	if err != nil {
		r.Error = err.Error()
		var coded *exitcode.Error
		if errors.As(err, &coded) {
			r.Hint = coded.Hint
		}
	}
	b.recordResult("rehearse", began, err)
	short, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return b.ledger.Update(short, func(s *ledger.State) {
		s.Rehearsal, s.Testing = r, ""
		if r.Error == "" {
			s.Proven = path.Base(r.Backup)
		}
	})
}

// rehearsalIDs returns the cluster ids whose newest backup may be the cluster's newest, the most
// likely first. Until a restored cluster makes its first backup, its backups have another id, and
// its ledger is older than the backup from which it was restored. Once there is a backup with a
// newer id, older ids are not used: if that backup is missing, it must be reported.
func (b *backups) rehearsalIDs(ctx context.Context) ([]string, error) {
	owner, err := b.ledger.Owner(ctx)
	if err != nil {
		return nil, err
	}
	s, err := b.ledger.State(ctx)
	if err != nil {
		return nil, err
	}
	ids := slices.Concat(owner.Earlier, []string{owner.ID})
	newest, _ := backup.ParseName(s.Newest().Newest, 0)
	ids = ids[max(0, slices.Index(ids, newest.ID)):]
	slices.Reverse(ids)
	return ids, nil
}

func (b *backups) recordResult(action string, began time.Time, err error) {
	e := event.Event{Source: sourceBackup, Unit: "backup", Action: action, Reason: "due", Result: "ok", Took: time.Since(began).Seconds()}
	if err != nil {
		e.Result = err.Error()
	}
	b.record(e)
}
