package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/pki"
)

// Manager starts and stops this master's units.
type Manager interface {
	Start(ctx context.Context, unit string) error
	Stop(ctx context.Context, unit string) error
}

// Config says what to recover, and on which master.
type Config struct {
	Cluster *config.Cluster
	Layout  layout.Layout
	Self    string                   // this master's name
	Locals  map[string]layout.Layout // all masters with files on this machine; nil: only this one
	Manager Manager
	// Balancer is the metrics address of the balancer in front of the user's kubectl; "": this master's.
	Balancer string
	// Lost are the masters that, according to the user, are permanently lost.
	Lost []string
	// UseDamaged accepts this master's data although it differs from that of other members.
	UseDamaged bool
	// BackupWait is how long a backup of the old data may take before the recovery continues
	// without it. Zero: make none.
	BackupWait time.Duration
	Logger     *slog.Logger // etcd exits on inconsistent data, and says why here
	// Say prints progress for people.
	Say func(format string, args ...any)
	// Reached is called when each step begins and when it is done; nil: not called.
	Reached func(step, state string)

	chosen bool  // a person has chosen this master's data, whatever the others have; see Keep
	seen   int64 // the highest revision that a discarded history is known to have had
}

// The steps of a recovery.
const (
	stepStop    = "stop"    // stop the member
	stepReplay  = "replay"  // apply its log to a copy of the database, and back that up
	stepPrepare = "prepare" // prepare the new cluster's data
	stepRecord  = "record"  // record that the old data is about to be moved
	stepMove    = "move"    // exchange the data
	stepStart   = "start"   // start the member, as the first of the new cluster
)

// preparation are the steps that leave the old data in place.
func (r *run) preparation() []steps.Step {
	return []steps.Step{{Name: stepStop, Do: r.stop}, {Name: stepReplay, Do: r.replay}, {Name: stepPrepare, Do: r.prepare}}
}

// exchange are the steps that replace the old data.
func (r *run) exchange() []steps.Step {
	return []steps.Step{{Name: stepRecord, Do: r.record}, {Name: stepMove, Do: r.move}}
}

// Recovered is the result of a recovery.
type Recovered struct {
	etcdrestore.Restored
	Backup string  `json:"backup,omitempty"` // the name of the backup that was made first
	Took   float64 `json:"tookSeconds"`      // until etcd served
}

// run is a recovery in progress.
type run struct {
	Config
	etcd     etcdconf.Config
	runner   *steps.Runner
	old      etcddata.DataStatus   // the data that is replaced
	prepared *etcdrestore.Prepared // the data that replaces it
	done     Recovered

	continues string   // the ID of the cluster whose revision is bumped; empty: it has lost its quorum
	reserved  []Master // the other masters whose members are stopped for that
}

// journal is recorded before the old data is moved.
type journal struct {
	From string `json:"from"` // the old cluster's id
	To   string `json:"to"`   // the new one's

	// A bump also records the old data, and Config.seen.
	Bumps *etcddata.DataStatus `json:"bumps,omitempty"`
	Seen  int64                `json:"seen,omitempty"`
}

func newRun(cfg Config) (*run, error) {
	if cfg.Locals == nil {
		cfg.Locals = map[string]layout.Layout{cfg.Self: cfg.Layout}
	}
	etcd, err := etcdconf.FromConfig(cfg.Cluster, cfg.Layout, cfg.Self)
	etcd.Logger = cfg.Logger
	return &run{Config: cfg, etcd: etcd, runner: steps.NewRunner(nil, cfg.Reached)}, err
}

// Find asks all masters and assesses their answers.
func Find(ctx context.Context, cfg Config) ([]Master, Finding, error) {
	r, err := newRun(cfg)
	if err != nil {
		return nil, Finding{}, err
	}
	return r.find(ctx)
}

func (r *run) find(ctx context.Context) (ms []Master, f Finding, err error) {
	// A leader that has lost its followers notices that within one to two election timeouts. The answers
	// of a survey can be as old as askTimeout.
	settled := steps.Wait{Every: servesEvery, Patience: 3*r.Cluster.Etcd.Election + askTimeout}.For(ctx, func(ctx context.Context) bool {
		ms, err = Survey(ctx, r.Cluster, r.Layout, r.Locals)
		return err != nil || !leadsWithoutQuorum(ms)
	})
	if !settled {
		err = ctx.Err()
	}
	if err != nil {
		return nil, Finding{}, err
	}
	f, err = r.assess(ctx, ms)
	return ms, f, err
}

// leadsWithoutQuorum reports whether a master follows a leader although those that answer with
// their data are not a quorum.
func leadsWithoutQuorum(ms []Master) bool {
	led, here, all := false, 0, 0
	for _, m := range ms {
		if m.Spare {
			continue
		}
		all++
		led = led || m.Leader != ""
		if m.Answers && hasData(m) {
			here++
		}
	}
	return led && 2*here <= all
}

// Begun reports whether a recovery of this master was interrupted after it had started to move
// the data. Then Run continues it without further questions.
func Begun(l layout.Layout) bool {
	j, err := readJournal(l)
	return err == nil && j.interruption(l) != notInterrupted
}

func readJournal(l layout.Layout) (journal, error) { return jsonfile.Read[journal](journalFile(l)) }

// interruption is the point at which a recovery was interrupted, judged by the files on this
// machine.
type interruption int

const (
	notInterrupted interruption = iota // nothing was moved, or the recovery finished: the journal may be old
	whileMoving                        // the old data was moved aside, but the new data is not in place
	beforeStart                        // the new data is in place, and as far as is known nobody has joined it
)

func (j journal) interruption(l layout.Layout) interruption {
	h := etcddata.ReadDataStatus(l.State(), l.EtcdData())
	ofThisRecovery := h.ClusterID == j.From || h.ClusterID == j.To
	switch {
	case h.State == etcddata.DataIntact && h.ClusterID == j.To && len(h.Voters) == 1:
		return beforeStart
	case etcdrestore.HalfExchanged(l.State(), l.EtcdData()) && ofThisRecovery:
		return whileMoving
	}
	return notInterrupted
}

func journalFile(l layout.Layout) string { return filepath.Join(l.State(), layout.RecoverJournalName) }

func scratchDir(l layout.Layout) string { return filepath.Join(l.State(), layout.RecoverScratchName) }

// Run makes this master, which must have the newest data, the first member of a new cluster. If
// it returns an error before the old data is moved, everything is as it was.
func Run(ctx context.Context, cfg Config) (Recovered, error) {
	r, err := newRun(cfg)
	if err != nil {
		return Recovered{}, err
	}
	unlock, err := steps.Lock(r.Layout.State())
	if err != nil {
		return Recovered{}, err
	}
	defer unlock()
	return r.recover(ctx)
}

// recover is Run for a caller that holds the lock.
func (r *run) recover(ctx context.Context) (_ Recovered, err error) {
	began := time.Now()
	if r.done, err = r.resume(ctx); err == nil && r.done.ClusterID == "" {
		err = r.begin(ctx)
	}
	done := r.done
	if errors.Is(err, syscall.ENOSPC) {
		return done, exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("make room in %s: it takes twice the size of etcd's database", r.Layout.State())
	}
	if err != nil {
		return done, err
	}
	if _, err := r.runner.Run(ctx, steps.Step{Name: stepStart, Do: r.start}); err != nil {
		err = fmt.Errorf("the data is recovered, but etcd does not serve yet: %w", err)
		if errors.Is(err, context.Canceled) {
			return done, exitcode.Errorf(exitcode.Of(err), "%w", err).WithHint("the same command again completes the recovery")
		}
		return done, err
	}
	done.Took = time.Since(began).Seconds()
	return done, errors.Join(mounts.Remove(scratchDir(r.Layout)), r.dropJournal())
}

// dropJournal leaves the journal to a bump, which needs it until the others have joined.
func (r *run) dropJournal() error {
	if r.continues != "" {
		return nil
	}
	return os.Remove(journalFile(r.Layout))
}

// resume continues an interrupted recovery. It returns the result, or nothing if everything has
// to start over.
func (r *run) resume(ctx context.Context) (Recovered, error) {
	var none Recovered
	j, err := readJournal(r.Layout)
	if errors.Is(err, fs.ErrNotExist) {
		return none, nil
	}
	if err != nil {
		return none, fmt.Errorf("continue the interrupted recovery: %w", err)
	}
	switch j.interruption(r.Layout) {
	case notInterrupted:
		return none, r.dropJournal()
	case beforeStart:
		r.Say("continuing the interrupted recovery")
		h := etcddata.ReadDataStatus(r.etcd.StateDir, r.etcd.DataDir)
		return Recovered{Restored: etcdrestore.Restored{MemberID: h.MemberID, ClusterID: h.ClusterID, Aside: r.aside(j.From)}}, nil
	}
	aside := r.aside(j.From)
	if aside == "" {
		return none, exitcode.Errorf(exitcode.Failed, "the recovery was interrupted, but the old data is not at %s.before-restore-*", r.etcd.DataDir).
			WithHint("hactl restore, from a backup")
	}
	if err := r.Manager.Stop(ctx, master.Etcd); err != nil {
		return none, err
	}
	r.Say("the recovery was interrupted while the data was being moved: putting %s back first", aside)
	if _, err := etcdrestore.PutBack(r.etcd, aside); err != nil {
		return none, err
	}
	return none, r.dropJournal()
}

// aside is the path of the cluster's data that were moved last; empty: there are none.
func (r *run) aside(cluster string) (last string) {
	dir := r.etcd.DataDir
	for _, beside := range []string{dir, filepath.Join(dir, filepath.Base(dir))} { // the second for data on a mounted disk
		all, _ := filepath.Glob(beside + ".before-restore-*") // their names end with the time
		for _, data := range all {
			if in, err := etcddata.ReadIntent(filepath.Join(data, "member")); err == nil && in.ClusterID == cluster {
				last = data
			}
		}
	}
	return last
}

// begin does everything up to the exchange of the data. If it fails before that, it starts the old
// member again.
func (r *run) begin(ctx context.Context) (err error) {
	if err := r.checkMayRecover(ctx); err != nil {
		return err
	}
	defer func() {
		if err != nil && r.done.Aside == "" { // nothing was moved
			err = errors.Join(err, r.prepared.Discard(), r.startAgain(ctx))
		}
	}()
	if _, err := r.runner.Run(ctx, r.preparation()...); err != nil {
		return err
	}
	// This has taken time: a master may have come back with newer data.
	if err := r.checkMayRecover(ctx); err != nil {
		return err
	}
	_, err = r.runner.Run(ctx, r.exchange()...)
	return err
}

func (r *run) stop(ctx context.Context) (string, error) {
	r.Say("stopping etcd on %s", r.Self)
	return "", r.Manager.Stop(ctx, master.Etcd)
}

func (r *run) move(context.Context) (_ string, err error) {
	r.done.Restored, err = r.prepared.Begin()
	return "", err
}

// startWait is how long to wait for the start of an old member. It only gets ready once it has a
// quorum, and keeps starting in the background.
const startWait = 5 * time.Second

// startAgain deletes the copies and starts the old member again, even if the user interrupted
// the command.
func (r *run) startAgain(ctx context.Context) error {
	err := mounts.Remove(scratchDir(r.Layout))
	r.Say("the old data is unchanged; starting etcd on %s with it", r.Self)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startWait)
	defer cancel()
	if started := r.Manager.Start(ctx, master.Etcd); ctx.Err() == nil {
		err = errors.Join(err, started)
	}
	return err
}

// checkMayRecover returns an error unless recovery is the only way, and this is the right master
// for it.
func (r *run) checkMayRecover(ctx context.Context) error {
	if r.chosen {
		return nil
	}
	if r.continues != "" {
		return r.checkMayBump(ctx)
	}
	_, f, err := r.find(ctx)
	if err == nil && f.Newest != r.Self {
		err = wrongMasterError(r.Config, f)
	}
	return err
}

func (r *run) prepare(context.Context) (string, error) {
	db, err := etcdrestore.ReplayedDatabase(scratchDir(r.Layout))
	if err != nil {
		return "", err
	}
	defer db.Close()
	r.prepared, err = etcdrestore.Prepare(r.etcd, etcdrestore.Source{
		Database: db, Cause: etcddata.Recovering, From: r.Self, Written: r.old.Written, Continues: r.continues, Seen: r.seen,
		Ancestors:  append([]string{r.old.ClusterID}, r.old.Ancestors...),
		Unlabelled: pki.HasExternalKey(r.Layout.PKI(), "ca.key"),
	})
	if err == nil && r.continues == "" && !r.Cluster.IsPractice() { // a bump loses no write
		err = r.prepared.HoldPods()
	}
	if err == nil {
		err = mounts.Remove(scratchDir(r.Layout)) // the new member needs the space
	}
	return "", err
}

func (r *run) record(context.Context) (string, error) {
	j := journal{From: r.old.ClusterID, To: r.prepared.ClusterID}
	if r.continues != "" {
		j.Bumps, j.Seen = &r.old, r.seen
	}
	return "", j.write(r.Layout)
}

func (j journal) write(l layout.Layout) error { return jsonfile.Compact.Write(journalFile(l), j) }

// wrongMasterError returns the error that says on which other master to run the recovery.
func wrongMasterError(cfg Config, f Finding) error {
	e := refused("the newest data is on %s", f.Newest)
	lost := ""
	if len(cfg.Lost) > 0 {
		lost = " --lost " + strings.Join(cfg.Lost, ",")
	}
	if at, here := cfg.Locals[f.Newest]; here {
		return e.WithHint("hactl recover%s%s", lost, at.RootFlag())
	}
	return e.WithHint("on %s: hactl recover%s", f.Newest, lost)
}

// replay applies the whole log to a copy of the database, and makes a backup from that.
func (r *run) replay(ctx context.Context) (string, error) {
	dir := scratchDir(r.Layout)
	if err := mounts.Remove(dir); err != nil {
		return "", err
	}
	r.Say("reading the whole log of %s", r.Self)
	replay, err := etcdrestore.StartReplay(ctx, r.etcd, dir)
	if err != nil {
		return "", r.explainReplay(err)
	}
	defer replay.Close()
	r.old = etcddata.ReadDataStatus(r.etcd.StateDir, r.etcd.DataDir)
	if err := r.checkReplayed(replay); err != nil {
		return "", err
	}
	if r.BackupWait <= 0 || len(r.Cluster.Etcd.Backup.To) == 0 {
		return "", nil
	}
	name, err := r.backup(ctx, replay)
	if err != nil {
		r.Say("could not make a backup first (%v); the old data stays on this disk", err)
		return "", ctx.Err()
	}
	r.Say("made a backup first: %s", name)
	r.done.Backup = name
	return "", nil
}

// servesEvery is the pause between two checks whether etcd serves.
const servesEvery = 100 * time.Millisecond

// start starts the member, and waits until it answers a read that needs a quorum.
func (r *run) start(ctx context.Context) (string, error) {
	if err := r.dropCache(ctx); err != nil {
		r.Say("the API server is left to the agent: %v", err)
	}
	if err := r.Manager.Start(ctx, master.Etcd); err != nil {
		return "", err
	}
	client, err := connect.Etcd(r.Layout, r.etcd.ClientURL)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ended := func(ctx context.Context, reason error) error { return errors.Join(ctx.Err(), reason) }
	host, hasStates := r.Manager.(unitwatch.Host)
	watch := unitwatch.New(host, r.Say)
	return "", steps.Wait{Every: servesEvery, Limit: 2 * time.Second, Passing: unitwatch.Passing, Ended: ended}.Retry(ctx, func(ctx context.Context) error {
		if hasStates {
			if err := watch.Check(ctx, master.Etcd); err != nil {
				return err
			}
		}
		_, err := client.Get(ctx, layout.KeyProbe, clientv3.WithCountOnly())
		return err
	})
}
