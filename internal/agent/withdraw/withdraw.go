// Package withdraw keeps a master out of service while it is in maintenance, also after a reboot: it stops the API
// server, the podmasters and the virtual IP's unit, and gives etcd's leadership away. It starts them again when
// the maintenance ends, and for as long as the cluster cannot do without this master (rule.go).
//
// Only a stopping API server can end its connections without a failed request, and every balancer notices
// it, also those of workers. See design/decisions/0038.
package withdraw

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

const (
	every         = time.Second
	evaluateEvery = 2 * time.Second // an evaluation asks every part of the cluster
	// jobTime limits the wait for a unit, and retryAfter is the pause after a failure.
	jobTime, retryAfter = 5 * time.Minute, 20 * time.Second
)

// Keeper is the agent's part.
type Keeper struct {
	Self    string
	Changes *etcdconn.Changes // of layout.KeyMaintenance; nil: the roster is read in every round
	// Read reads the roster through a quorum, and Peek from this master's member alone.
	Read, Peek func(context.Context) (downtime.Roster, error)
	Report     func(context.Context) (*status.Report, error)
	MoveLeader func(context.Context) error
	Outside    func() bool // this machine is no member any more, and must start nothing
	Manager    units.Manager
	Record     func(event.Event)
	// Marker is a file that tells the next agent of stopped units: a forced end does not wait for it.
	Marker string

	roster    atomic.Pointer[downtime.Roster] // as last read
	readErr   error                           // of the last Read
	rule      rule
	evaluated time.Time
	why       string   // the reason of the desired state
	mustStart bool     // units may have been stopped, and have not all been seen running since
	busy      sync.Map // the jobs in progress
	jobs      sync.WaitGroup
}

// New returns this master's Keeper. admin reaches all etcd members.
func New(env part.Env, admin *etcdadmin.Admin) *Keeper {
	c, l, etcd := env.Cluster, env.Layout, env.Etcd
	return &Keeper{
		Self: env.Self.Name, Changes: &etcdconn.Changes{Client: etcd.Cluster, Prefix: layout.KeyMaintenance},
		Read: func(ctx context.Context) (downtime.Roster, error) { return downtime.Read(ctx, etcd.Cluster) },
		Peek: func(ctx context.Context) (downtime.Roster, error) {
			return downtime.Read(ctx, etcd.Own(), clientv3.WithSerializable())
		},
		Report: func(ctx context.Context) (*status.Report, error) { return api.ClusterReport(ctx, c, l) },
		MoveLeader: func(ctx context.Context) error {
			_, err := admin.MoveLeader(ctx, "")
			return err
		},
		Outside: func() bool { return collect.ReadOutside(l).Why != "" },
		Manager: env.Manager, Record: env.Record, Marker: l.WithdrawnFile(),
	}
}

// Master returns the master that is in maintenance, as of about a second ago; empty: none is.
func (k *Keeper) Master() string {
	if all := k.roster.Load(); all != nil {
		return all.Master()
	}
	return ""
}

// Run works until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.jobs.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range beat.Rounds(ctx, every) {
		k.step(ctx, time.Now())
	}
	return nil
}

func (k *Keeper) step(ctx context.Context, now time.Time) {
	if k.roster.Load() == nil {
		k.mustStart = ondisk.Exists(k.Marker)
	}
	own := k.own(ctx, now)
	if k.roster.Load() == nil { // whether it is in maintenance is unknown
		return
	}
	if !own.Withdrawn() {
		k.rule, k.evaluated = rule{}, time.Time{}
		ending := own.Role == status.AsMaster && own.State == status.Ending
		if k.mustStart || ending {
			k.setMustStart(!k.reconcile(ctx, serve, "the maintenance ends"))
		}
		return
	}
	k.setMustStart(true)
	if now.Sub(k.evaluated) >= evaluateEvery {
		k.evaluated = now
		k.evaluate(ctx, now)
	}
	k.reconcile(ctx, k.rule.desired, k.why)
}

// setMustStart sets mustStart, and the marker. If that fails, only a restart of the agent forgets it.
func (k *Keeper) setMustStart(mustStart bool) {
	if mustStart && !k.mustStart {
		_ = os.WriteFile(k.Marker, nil, 0o600)
	} else if !mustStart && k.mustStart {
		_ = os.Remove(k.Marker)
	}
	k.mustStart = mustStart
}

// own returns this master's record; zero: it has none.
func (k *Keeper) own(ctx context.Context, now time.Time) status.Maintenance {
	if k.Changes.Due(now) {
		all, err := limited(ctx, k.Read)
		k.readErr = err
		if err != nil {
			k.Changes.ReadAgain()
		}
		if err != nil && k.roster.Load() == nil { // an earlier agent may have stopped units
			all, err = limited(ctx, k.Peek)
		}
		if err == nil {
			k.roster.Store(&all)
		}
	}
	var own downtime.Record
	if all := k.roster.Load(); all != nil {
		own, _ = all.Of(k.Self)
	}
	return own.Maintenance
}

func limited(ctx context.Context, read func(context.Context) (downtime.Roster, error)) (downtime.Roster, error) {
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	return read(ctx)
}

// evaluate asks whether the cluster needs this master. What is unknown counts as a need.
func (k *Keeper) evaluate(ctx context.Context, now time.Time) {
	var r *status.Report
	need := k.readErr
	if need == nil {
		r, need = k.Report(ctx)
	}
	if need == nil {
		need = restart.Needed(r, k.Self)
	}
	switch desired := k.rule.next(need != nil, now); {
	case desired == serve && need != nil:
		k.why = "the cluster needs this master despite its maintenance: " + need.Error()
	case desired == stop && need == nil:
		k.why = "this master is in maintenance"
		if r.Etcd.Leader == k.Self {
			k.job(ctx, "move-leader", master.Etcd, k.why, func(ctx context.Context, _ string) error { return k.MoveLeader(ctx) })
		}
	}
}

// reconcile starts the jobs that lead to the desired state, and reports whether none was needed. They run simultaneously, as the
// virtual IP's hand-over requires.
func (k *Keeper) reconcile(ctx context.Context, w desiredState, why string) (done bool) {
	asked, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	states, err := k.Manager.Units(asked)
	if err != nil || k.Outside() {
		return false
	}
	done = true
	for _, s := range states {
		switch running := s.Active == units.Active || s.Active == units.Activating; {
		case !status.Withdraws(s.Name):
		case w == stop && running:
			done = false
			k.job(ctx, "stop", s.Name, why, k.Manager.Stop)
		case w == serve && !running:
			done = false
			if s.Active != units.Deactivating {
				k.job(ctx, "start", s.Name, why, k.Manager.Start)
			}
		}
	}
	return done
}

// job runs do in the background, unless it is running already: an API server may take a minute to stop.
func (k *Keeper) job(ctx context.Context, action, unit, why string, do func(ctx context.Context, unit string) error) {
	if _, running := k.busy.LoadOrStore(action+" "+unit, true); running {
		return
	}
	k.jobs.Go(func() {
		defer k.busy.Delete(action + " " + unit)
		limited, cancel := context.WithTimeout(ctx, jobTime)
		defer cancel()
		began := time.Now()
		err := do(limited, unit)
		if ctx.Err() != nil {
			return // the next agent continues
		}
		k.Record(event.Event{Source: "maintenance", Unit: unit, Action: action, Reason: why, Result: event.ResultOf(err), Took: time.Since(began).Seconds()})
		if err != nil {
			sleep.For(ctx, retryAfter)
		}
	})
}
