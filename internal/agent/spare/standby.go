package spare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/command"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	// standbyEvery is the pause between a spare's checks for lost masters.
	standbyEvery = 15 * time.Second
	// preflightEvery is the pause between two checks whether this machine could be a master.
	preflightEvery = time.Hour
)

// Standby waits, on a spare, for a lost master, and runs `hactl join` to replace it. Once this
// machine is a member, the agent exits, and its supervisor starts it again as a master's.
type Standby struct {
	part.Env
	Busy        func(ctx context.Context) (bool, error) // somebody holds the restart lock
	Backups     func(ctx context.Context) (ledger.State, error)
	Members     func(ctx context.Context) ([]etcdadmin.MemberStatus, error)
	Missing     func(ctx context.Context) api.Witnesses
	Maintenance func(ctx context.Context) (downtime.Roster, error) // nil: no machine is
	ConfigHash  func() string                                      // of this machine's configuration
	Hactl       command.Func

	reported       atomic.Pointer[status.Spare]
	preflightError string
	checked        time.Time // when preflightError was determined
	retry          backoff.Backoff
	pausedUntil    time.Time // after a failure, do not try again before this time
	why            string    // the reason of that failure
}

// NewStandby returns a spare's Standby.
func NewStandby(env part.Env, backups *ledger.Ledger, configHash func() string) *Standby {
	c, etcd := env.Cluster, env.Etcd
	others := slices.DeleteFunc(c.EtcdClientURLs(), func(url string) bool { return url == env.Self.EtcdClientURL() })
	return &Standby{
		Env: env, Backups: backups.State, ConfigHash: configHash,
		Members:     etcdadmin.New(etcdadmin.Config{Endpoints: others, TLS: etcd.TLS, Logger: env.Logger}).Members,
		Busy:        func(ctx context.Context) (bool, error) { return restart.Taken(ctx, etcd.Cluster) },
		Missing:     func(ctx context.Context) api.Witnesses { return api.AskWitnesses(ctx, c, env.Layout, env.Logger) },
		Maintenance: func(ctx context.Context) (downtime.Roster, error) { return downtime.Read(ctx, etcd.Cluster) },
		Hactl: command.Hactl(env.UnderSystemd, func(string, []string) ([]string, error) {
			return []string{"--property=Nice=19", "--property=OOMScoreAdjust=500"}, nil
		}),
	}
}

// Report returns the result of the last check.
func (s *Standby) Report() *status.Spare {
	return cmp.Or(s.reported.Load(), &status.Spare{After: status.In(s.replaceAfter())})
}

func (s *Standby) replaceAfter() time.Duration { return inject.Timer(s.Cluster.Etcd.ReplaceAfter) }

// Register registers the spare's metrics.
func (s *Standby) Register(r prometheus.Registerer) {
	gauge := func(name, help string, is func(*status.Spare) bool) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			return health.Bool(is(s.Report()))
		}))
	}
	gauge("hactl_spare_ready", "1 when this spare could replace a lost master.", func(s *status.Spare) bool { return s.Why == "" })
	gauge("hactl_spare_held", "1 when this spare should replace a lost master, but something prevents it.",
		func(s *status.Spare) bool { return s.Against != "" })
}

// IsSpare reports whether this machine is a spare: the cluster has spares, and this machine
// neither is nor is about to be a member.
func IsSpare(c *config.Cluster, l layout.Layout) bool {
	_, err := etcddata.ReadIntent(l.State())
	noMember := errors.Is(err, fs.ErrNotExist) || replacing(l) != ""
	return c.HasSpares() && noMember
}

// replacingFile contains the name of the master that is being replaced. It survives the agent and
// reboots.
func replacingFile(l layout.Layout) string { return filepath.Join(l.State(), layout.TakingPlaceName) }

func replacing(l layout.Layout) string {
	text, err := os.ReadFile(replacingFile(l))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// Run checks until ctx ends. It returns supervise.ErrExit once this machine is a member.
func (s *Standby) Run(ctx context.Context) error {
	for range sleep.Rounds(ctx, inject.Timer(standbyEvery)) {
		if s.check(ctx) {
			s.Logger.Info("this machine is a member of the cluster now: restarting the agent as a master's")
			return supervise.ErrExit
		}
	}
	return nil
}

// check does what is due, and reports whether this machine is a member now.
func (s *Standby) check(ctx context.Context) bool {
	_, err := etcddata.ReadIntent(s.Layout.State())
	lost := replacing(s.Layout)
	switch {
	case err == nil && lost == "":
		return true
	case err == nil:
		s.reported.Store(&status.Spare{Lost: lost, Takes: true})
		return time.Now().After(s.pausedUntil) && s.replace(ctx, lost, "the previous attempt was interrupted")
	case time.Since(s.checked) >= preflightEvery:
		s.preflight(ctx)
	}
	now := status.Spare{Why: s.preflightError, After: status.In(s.replaceAfter())}
	v, err := s.view(ctx)
	if err != nil {
		now.Why = err.Error()
		s.reported.Store(&now)
		return false
	}
	o := v.decide()
	now.Lost, now.LostFor, now.Against, now.Takes = o.lost, status.In(o.gone), o.obstacle, o.ready()
	before := s.Report()
	s.reported.Store(&now)
	if o.due && o.obstacle != "" && o.obstacle != before.Against {
		s.recordEvent("hold", o.lost, o.obstacle, "", 0)
	}
	return o.ready() && s.replace(ctx, o.lost, fmt.Sprintf("it has been lost for %s", plain.About(o.gone)))
}

// preflight finds out whether the join command would work here.
func (s *Standby) preflight(ctx context.Context) {
	_, err := s.Hactl(ctx, "join", "--dry-run", "--allow-even", "--name", s.Self.Name, "-o", "json")
	if ctx.Err() != nil {
		return
	}
	s.checked, s.preflightError = time.Now(), ""
	if err != nil {
		s.preflightError = command.Details(err) // the message only counts the failed checks
	}
}

// view collects everything that matters for the decision. That is little while every member
// answers.
func (s *Standby) view(ctx context.Context) (vacancy, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	v := vacancy{
		after: s.replaceAfter(), every: s.Cluster.Etcd.Backup.Every, slots: s.Cluster.Seats(),
		self: etcddata.Peer{Name: s.Self.Name, URL: s.Self.EtcdPeerURL()}, config: s.ConfigHash(),
		preflightError: s.preflightError,
	}
	if time.Now().Before(s.pausedUntil) {
		v.preflightError = "the last attempt failed: " + s.why
	}
	for _, m := range s.Cluster.OtherMasters(s.Self.Name) {
		v.masters = append(v.masters, m.Name)
	}
	ms, err := s.Members(ctx)
	if err != nil {
		return v, errors.New("it cannot reach any etcd member")
	}
	// A member slot that was reserved for this machine, but not taken, counts as free.
	v.members = slices.DeleteFunc(ms, func(m etcdadmin.MemberStatus) bool { return slices.Contains(m.PeerURLs, v.self.URL) })
	if !v.open() {
		return v, nil
	}
	v.missing = s.Missing(ctx)
	if v.backups, err = s.Backups(ctx); err != nil {
		return v, err
	}
	if v.busy, err = s.Busy(ctx); err != nil {
		return v, fmt.Errorf("ask etcd who restarts: %w", err)
	}
	if s.Maintenance != nil {
		if v.maintenance, err = s.Maintenance(ctx); err != nil {
			return v, err
		}
	}
	v.now = time.Now()
	return v, nil
}

// replace runs the command that replaces the lost master, and reports whether this machine is a
// member then. If it is interrupted, it is run again.
func (s *Standby) replace(ctx context.Context, lost, why string) bool {
	if err := atomicfile.Write(replacingFile(s.Layout), []byte(lost+"\n"), 0o600); err != nil {
		s.pauseAfter(err)
		return false
	}
	s.recordEvent("replace", lost, why, "begun", 0)
	began := time.Now()
	_, err := s.Hactl(ctx, "join", "--in-place-of", lost, "--lost-for", s.replaceAfter().String(), "--allow-even", "--name", s.Self.Name, "-o", "json")
	if ctx.Err() != nil {
		return false // the next agent continues it
	}
	s.recordEvent("replace", lost, why, event.ResultOf(err), time.Since(began))
	if err != nil {
		s.pauseAfter(err)
		if _, err := etcddata.ReadIntent(s.Layout.State()); err == nil {
			return false // this machine has the member slot, and continues from there
		}
	}
	if err := os.Remove(replacingFile(s.Layout)); err != nil {
		s.Logger.Warn("the record of the replaced master could not be removed", "err", err)
		return false
	}
	return err == nil
}

// pauseAfter pauses the attempts after a failure.
func (s *Standby) pauseAfter(err error) {
	s.retry.Base, s.retry.Max = time.Minute, time.Hour
	s.pausedUntil, s.why = time.Now().Add(s.retry.Next()), strings.Join(strings.Fields(err.Error()), " ")
}

func (s *Standby) recordEvent(action, lost, why, result string, took time.Duration) {
	s.Record(event.Event{
		Source: event.SourceMembership, Unit: master.Etcd, Action: action, Reason: why, Result: result, Took: took.Seconds(),
		Detail: fmt.Sprintf("%s replaces %s", s.Self.Name, lost),
	})
}
