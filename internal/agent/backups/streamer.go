package backups

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/command"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/backup/stream"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status/collect"
)

// Streamer runs this master's part of the continuous backup, and reports on it.
type Streamer struct {
	part.Env
	Ledger *ledger.Ledger
	Plan   config.Backup
	Hactl  command.Func

	state atomic.Pointer[ledger.State]
}

// NewStreamer returns this master's Streamer, and registers its metrics.
func NewStreamer(env part.Env, book *ledger.Ledger) *Streamer {
	s := &Streamer{
		Env: env, Ledger: book, Plan: env.Cluster.Etcd.Backup,
		Hactl: command.Service(env.UnderSystemd, "continuous-backup", properties(env.Cluster, env.Layout)),
	}
	env.Registerer.MustRegister(s)
	return s
}

// Run returns an error if the command ends, so that the agent reports that, and starts it again.
func (s *Streamer) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	reading.Go(func() {
		_ = supervise.Every(ctx, stream.Goal, s.readState, func(why string) { s.Logger.Warn("cannot check the continuous backup", "err", why) }) // it ends with ctx
	})
	_, err := s.Hactl(ctx, slices.Concat([]string{"backup", "stream", "--name", s.Self.Name}, s.Layout.RootArgs())...)
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(errors.New("the continuous backup has ended"), err)
}

// readState reads the state for the metrics.
func (s *Streamer) readState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stream.Goal)
	defer cancel()
	now, err := s.Ledger.State(ctx)
	if err != nil {
		s.state.Store(nil) // an old answer would hide what the other masters report
		return err
	}
	s.state.Store(&now)
	return nil
}

var unsavedMetric = prometheus.NewDesc("hactl_backup_unsaved_seconds",
	"For how long acknowledged writes are missing in a destination of the continuous backup.", []string{"place"}, nil)

// Describe implements prometheus.Collector.
func (s *Streamer) Describe(to chan<- *prometheus.Desc) { to <- unsavedMetric }

// Collect implements prometheus.Collector.
func (s *Streamer) Collect(to chan<- prometheus.Metric) {
	state := s.state.Load()
	if state == nil {
		return
	}
	for _, c := range collect.BackupsOf(s.Plan, *state).Continuous {
		to <- prometheus.MustNewConstMetric(unsavedMetric, prometheus.GaugeValue, float64(c.Unsaved), c.URL)
	}
}
