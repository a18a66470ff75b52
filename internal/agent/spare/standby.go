package spare

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	// standbyEvery is the pause between a spare's checks for lost masters.
	standbyEvery = 15 * time.Second
	// fitEvery is the pause between two checks whether this machine could be a master.
	fitEvery = time.Hour
)

// standby is the part of a spare's agent that waits for a lost master, and runs `hactl join` to
// replace it. Once this machine is a member, the agent exits, and its supervisor starts it again
// as a master's.
type standby struct {
	cluster *config.Cluster
	layout  layout.Layout
	self    config.Master
	busy    func(ctx context.Context) (bool, error) // somebody holds the restart lock
	backups func(ctx context.Context) (ledger.State, error)
	members func(ctx context.Context) ([]etcdadmin.MemberStatus, error)
	missing func(ctx context.Context) api.Witnesses
	config  func() string // returns the hash of this machine's configuration
	run     func(ctx context.Context, args ...string) ([]byte, error)
	record  func(event.Event)
	log     *slog.Logger

	reported    atomic.Pointer[status.Spare]
	unfit       string
	checked     time.Time // when unfit was determined
	retry       backoff.Backoff
	pausedUntil time.Time // after a failure, do not try again before this time
	why         string    // the reason of that failure
}

// standsBy reports whether this machine is a spare: the cluster has spares, and this machine
// neither is nor is about to be a member.
func standsBy(c *config.Cluster, l layout.Layout) bool {
	_, err := etcddata.ReadIntent(l.State())
	return c.HasSpares() && (errors.Is(err, fs.ErrNotExist) || replacing(l) != "")
}

// replacingFile contains the name of the master that is being replaced. It survives the agent and
// reboots.
func replacingFile(l layout.Layout) string { return filepath.Join(l.State(), "taking-place") }

func replacing(l layout.Layout) string {
	text, err := os.ReadFile(replacingFile(l))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

func (a *Agent) newStandby() *standby {
	s := &standby{
		cluster: a.cfg.Cluster, layout: a.cfg.Layout, self: a.self,
		busy:    func(ctx context.Context) (bool, error) { return restart.Taken(ctx, a.etcd.cluster) },
		backups: a.backups.ledger.State, members: a.rejoiner.admin.Members,
		missing: func(ctx context.Context) api.Witnesses {
			return api.AskWitnesses(ctx, a.cfg.Cluster, a.cfg.Layout, a.cfg.Logger)
		},
		config: func() string { return a.rendezvous.card().Config },
		run: a.runHactl(func(string, []string) ([]string, error) {
			return []string{"--property=Nice=19", "--property=OOMScoreAdjust=500"}, nil
		}),
		record: a.events.Record, log: a.cfg.Logger, retry: backoff.Backoff{Base: time.Minute, Max: time.Hour},
	}
	s.reported.Store(&status.Spare{After: status.In(a.cfg.Cluster.Etcd.ReplaceAfter)})
	gauge := func(name, help string, is func(status.Spare) bool) {
		a.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if is(*s.reported.Load()) {
				return 1
			}
			return 0
		}))
	}
	gauge("hactl_spare_ready", "1 when this spare could take the place of a lost master.", func(s status.Spare) bool { return s.Why == "" })
	gauge("hactl_spare_held", "1 when this spare would take the place of a lost master, and something stands in its way.",
		func(s status.Spare) bool { return s.Against != "" })
	return s
}

// Run checks until ctx ends or this machine is a member.
func (s *standby) Run(ctx context.Context) error {
	for {
		if s.check(ctx) {
			s.log.Info("this machine is a member of the cluster now: restarting the agent as a master's")
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(standbyEvery):
		}
	}
}

// check does what is due, and reports whether this machine is a member now.
func (s *standby) check(ctx context.Context) bool {
	_, err := etcddata.ReadIntent(s.layout.State())
	lost := replacing(s.layout)
	switch {
	case err == nil && lost == "":
		return true
	case err == nil:
		s.reported.Store(&status.Spare{Lost: lost, Takes: true})
		return time.Now().After(s.pausedUntil) && s.replace(ctx, lost, "the previous attempt was interrupted")
	case time.Since(s.checked) >= fitEvery:
		s.checkFit(ctx)
	}
	now := status.Spare{Why: s.unfit, After: status.In(s.cluster.Etcd.ReplaceAfter)}
	v, err := s.view(ctx)
	if err != nil {
		now.Why = err.Error()
		s.reported.Store(&now)
		return false
	}
	o := v.decide()
	now.Lost, now.LostFor, now.Against, now.Takes = o.lost, status.In(o.gone), o.against, o.ready()
	if before := s.reported.Swap(&now); o.due && o.against != "" && o.against != before.Against {
		s.recordEvent("hold", o.lost, o.against, "", 0)
	}
	return o.ready() && s.replace(ctx, o.lost, fmt.Sprintf("it has been lost for %s", about(o.gone)))
}

// checkFit finds out whether the join command would work here.
func (s *standby) checkFit(ctx context.Context) {
	_, err := s.run(ctx, "join", "--dry-run", "--allow-even", "--name", s.self.Name, "-o", "json")
	if ctx.Err() != nil {
		return
	}
	s.checked, s.unfit = time.Now(), ""
	if err != nil {
		s.unfit = strings.Join(strings.Fields(err.Error()), " ")
	}
}

// view collects everything that matters for the decision. That is little while every member
// answers.
func (s *standby) view(ctx context.Context) (vacancy, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	v := vacancy{
		after: s.cluster.Etcd.ReplaceAfter, every: s.cluster.Etcd.Backup.Every, places: s.cluster.Seats(),
		self: etcddata.Peer{Name: s.self.Name, URL: s.self.EtcdPeerURL()}, config: s.config(),
		unfit: s.unfit,
	}
	if time.Now().Before(s.pausedUntil) {
		v.unfit = "the last attempt failed: " + s.why
	}
	for _, m := range s.cluster.Masters {
		if m.Name != s.self.Name {
			v.masters = append(v.masters, m.Name)
		}
	}
	ms, err := s.members(ctx)
	if err != nil {
		return v, errors.New("no etcd member answers it")
	}
	// A place that was reserved for this machine, but not taken, counts as free.
	v.members = slices.DeleteFunc(ms, func(m etcdadmin.MemberStatus) bool { return slices.Contains(m.PeerURLs, v.self.URL) })
	if !v.open() {
		return v, nil
	}
	v.missing = s.missing(ctx)
	if v.backups, err = s.backups(ctx); err != nil {
		return v, err
	}
	if v.busy, err = s.busy(ctx); err != nil {
		return v, fmt.Errorf("ask etcd who restarts: %w", err)
	}
	v.now = time.Now()
	return v, nil
}

// replace runs the command that replaces the lost master, and reports whether this machine is a
// member then. If it is interrupted, it is run again.
func (s *standby) replace(ctx context.Context, lost, why string) bool {
	if err := atomicfile.Write(replacingFile(s.layout), []byte(lost+"\n"), 0o600); err != nil {
		s.pauseAfter(err)
		return false
	}
	s.recordEvent("replace", lost, why, "begun", 0)
	began := time.Now()
	_, err := s.run(ctx, "join", "--in-place-of", lost, "--lost-for", s.cluster.Etcd.ReplaceAfter.String(), "--allow-even", "--name", s.self.Name, "-o", "json")
	if ctx.Err() != nil {
		return false // the next agent continues it
	}
	s.recordEvent("replace", lost, why, result(err), time.Since(began))
	if err != nil {
		s.pauseAfter(err)
		if _, err := etcddata.ReadIntent(s.layout.State()); err == nil {
			return false // this machine has the place, and continues from there
		}
	}
	if err := os.Remove(replacingFile(s.layout)); err != nil {
		s.log.Warn("the record of the replaced master could not be removed", "err", err)
		return false
	}
	return err == nil
}

// pauseAfter pauses the attempts after a failure.
func (s *standby) pauseAfter(err error) {
	s.pausedUntil, s.why = time.Now().Add(s.retry.Next()), strings.Join(strings.Fields(err.Error()), " ")
}

func (s *standby) recordEvent(action, lost, why, result string, took time.Duration) {
	s.record(event.Event{
		Source: sourceMembership, Unit: master.Etcd, Action: action, Reason: why, Result: result, Took: took.Seconds(),
		Detail: fmt.Sprintf("%s in the place of %s", s.self.Name, lost),
	})
}
