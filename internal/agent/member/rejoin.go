package member

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

const (
	// rejoinEvery is the pause between two checks of this master's member.
	rejoinEvery = 2 * time.Second
	// rejoinTimeout is how long one attempt may take, since other changes of members have to
	// finish first.
	rejoinTimeout = time.Minute
	// confirmRetry is how long to wait after it was doubtful which member is wrong, and minRebuildInterval
	// the minimum time between two rebuilds of a damaged member.
	confirmRetry       = 30 * time.Second
	minRebuildInterval = 24 * time.Hour
)

// Rejoiner replaces this master's member by a new one with the others' data if its own is
// useless, because the cluster was recovered without it or it is damaged. The old data is
// kept. It first asks the other masters, and never risks the cluster's quorum.
type Rejoiner struct {
	Cluster     *config.Cluster
	Etcd        etcdconf.Config
	Self        *clientv3.Client // connected to this master's member
	Admin       *etcdadmin.Admin // for the other members
	TLS         *tls.Config      // for etcd
	Generations func(ctx context.Context) []etcddata.ReportedGeneration
	Master      config.Master // this master, according to its own configuration
	Manager     units.Manager
	Record      func(event.Event)
	Logger      *slog.Logger

	checked         atomic.Bool               // leaderlessSince is valid
	leaderlessSince atomic.Pointer[time.Time] // since when the member has had no leader; nil: it has one
	why             atomic.Pointer[string]    // why the member is being replaced; nil: it is not
	leftOut         atomic.Pointer[situation] // the situation in which the member stays out until somebody acts; nil: there is none
	lastError       string                    // the last obstacle that was logged

	unconfirmedAt time.Time // when it was last unclear whether this member is the wrong one
	settled       time.Time // when it last compared the members for the alarm CORRUPT
}

// NewRejoiner returns the Rejoiner of this master's member.
func NewRejoiner(env part.Env) (*Rejoiner, error) {
	c, l, name := env.Cluster, env.Layout, env.Self.Name
	own, err := etcdconf.FromConfig(c, l, name)
	r := &Rejoiner{
		Cluster: c, Etcd: own, Self: env.Etcd.Own(), TLS: env.Etcd.TLS, Master: env.Self, Manager: env.Manager, Record: env.Record, Logger: env.Logger,
		Generations: func(ctx context.Context) []etcddata.ReportedGeneration { return api.Generations(ctx, c, l, name) },
	}
	r.Admin = r.adminOf(c.MasterNames())
	return r, err
}

// adminOf returns a client for the members of the named masters, except this one.
func (r *Rejoiner) adminOf(names []string) *etcdadmin.Admin {
	var endpoints []string
	for _, m := range r.Cluster.OtherMasters(r.Master.Name) {
		if slices.Contains(names, m.Name) {
			endpoints = append(endpoints, m.EtcdClientURL())
		}
	}
	return etcdadmin.New(etcdadmin.Config{Endpoints: endpoints, TLS: r.TLS, Logger: r.Logger})
}

// Run checks until ctx ends.
func (r *Rejoiner) Run(ctx context.Context) error {
	for range beat.Rounds(ctx, rejoinEvery) {
		err := r.check(ctx)
		if text := fmt.Sprint(err); err != nil && text != r.lastError && ctx.Err() == nil {
			r.Logger.Warn("the etcd member cannot rejoin yet", "err", err)
			r.lastError = text
		}
	}
	return nil
}

func (r *Rejoiner) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	s := r.situation(ctx)
	r.noteLeader(s.serves)
	why, do := s.mustRejoin()
	if s.alarmed && !do {
		if err := r.settleAlarm(ctx); err != nil {
			r.Logger.Warn("the damaged etcd member is not known yet", "err", err)
		}
	}
	if do && r.Cluster.HasSpares() {
		ms, err := r.others(s).Members(ctx)
		if err != nil || etcdadmin.Replaced(ms, r.Cluster, r.Etcd.Name) {
			r.why.Store(nil)
			return err // a spare has replaced it: it stays outside
		}
	}
	r.leftOut.Store(nil)
	if !do {
		r.why.Store(nil)
		if why != "" {
			r.leftOut.Store(&s)
		}
		if s.interrupted == "" {
			return nil
		}
		if s.canReturn && !s.serves { // we had stopped it
			if err := r.Manager.Start(ctx, master.Etcd); err != nil {
				return fmt.Errorf("start the member again: %w", err)
			}
		}
		return etcddata.EndRejoin(r.Etcd.StateDir)
	}
	shown := why
	if s.keep != nil {
		shown += "; if that cluster is lost, cancel this on " + r.Master.Name + ": " + etcddata.CancelDiscard(r.Etcd.StateDir)
	}
	r.why.Store(&shown)
	return r.rejoin(ctx, why, s)
}

// others returns a client for the members of the cluster that this member should join.
func (r *Rejoiner) others(s situation) *etcdadmin.Admin {
	if s.keep != nil {
		return r.adminOf(s.keep)
	}
	if s.overtaken == nil {
		return r.Admin
	}
	return r.adminOf(s.mastersIn) // other masters may still be in the old cluster
}

// Follows reports whether the member had a leader at the last check.
func (r *Rejoiner) Follows() bool { return r.checked.Load() && r.leaderlessSince.Load() == nil }

// noteLeader records since when the member has had no leader.
func (r *Rejoiner) noteLeader(serves bool) {
	defer r.checked.Store(true)
	if serves {
		r.leaderlessSince.Store(nil)
	} else if r.leaderlessSince.Load() == nil {
		r.leaderlessSince.Store(new(time.Now().UTC().Truncate(time.Second)))
	}
}

func (r *Rejoiner) situation(ctx context.Context) situation {
	s := situation{wrongAddress: !etcdconf.OwnsAddress(r.Etcd), interrupted: etcddata.Rejoining(r.Etcd.StateDir)}
	s.manual = !r.Etcd.Uses(config.AutoRebuild)
	asked, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	st, err := etcdconn.Status(asked, r.Self)
	cancel()
	s.serves = err == nil && st.Leader != 0
	s.alarmed = s.serves && slices.ContainsFunc(st.Errors, func(e string) bool { return strings.Contains(e, etcdadmin.Corrupt) })
	s.keep = etcddata.Discarded(r.Etcd.StateDir)
	if healthy := s.serves && !s.alarmed; s.wrongAddress || s.keep != nil || healthy {
		return s
	}
	in, err := etcddata.ReadIntent(r.Etcd.StateDir)
	if err != nil || in.ClusterID == "" {
		return s // it was never a member
	}
	if !s.serves {
		own, err := etcddata.ReadGeneration(r.Etcd.StateDir)
		if err != nil {
			return s
		}
		reported := r.Generations(ctx)
		if g, ok := etcddata.Overtaken(own, etcddata.GenerationsIn(reported)); ok {
			s.overtaken = &g
			s.mastersIn, s.unnamed = r.mastersOf(g, reported)
			s.hasLaterWrites = !etcddata.Yields(r.Etcd.StateDir, r.Etcd.DataDir, g)
			return s
		}
		if s.interrupted == "" {
			if etcddata.Diverged(r.Etcd.StateDir) != "" {
				return s // it has the only copy of some writes
			}
			s.rolledBack, s.dispensable = r.rolledBack(ctx, in)
			if s.rolledBack != "" {
				return s
			}
		}
		s.fault = etcddata.Fault(r.Etcd.StateDir)
		if s.fault == "" && s.interrupted == "" {
			return s
		}
	}
	ms, err := r.Admin.Members(ctx)
	if err != nil {
		return s
	}
	s.corrupt, s.dispensable = etcdadmin.MayRebuild(ms, in.MemberID, r.Etcd.PeerURL)
	s.canReturn = s.interrupted != "" && etcdadmin.CanReturn(ms, in.MemberID, r.Etcd)
	if suspect := s.corrupt || s.fault != ""; s.interrupted == "" && s.dispensable && suspect {
		s.dispensable = r.damageConfirmed(ctx, ms, in.MemberID)
	}
	return s
}

// mastersOf returns the masters that report to be in g, and one of them that does not know this
// master.
func (r *Rejoiner) mastersOf(g etcddata.Generation, reported []etcddata.ReportedGeneration) (names []string, unnamed string) {
	for _, t := range reported {
		if t.ClusterID != g.ClusterID {
			continue
		}
		names = append(names, t.By)
		if !t.Names(r.Master.Name, r.Master.Address) {
			unnamed = t.By
		}
	}
	return names, unnamed
}

// damageConfirmed reports whether this member's data is what must be discarded: a majority has other data, and it
// was not replaced recently. After a negative result it waits for a while, since the check reads
// every key.
func (r *Rejoiner) damageConfirmed(ctx context.Context, ms []etcdadmin.MemberStatus, id string) bool {
	if time.Since(r.unconfirmedAt) < confirmRetry {
		return false
	}
	why := "no majority confirms the damage"
	if etcdadmin.RebuiltSince(r.Etcd, time.Now().Add(-minRebuildInterval)) {
		why = "it was rebuilt less than a day ago"
	} else if r.Admin.Agree(ctx, ms, id) {
		return true
	}
	r.unconfirmedAt = time.Now()
	r.Logger.Warn("the etcd member is said to be damaged, but is not replaced automatically", "reason", why)
	return false
}

// rejoin replaces the member by a new one, in the generation that overtook it, if there is one.
func (r *Rejoiner) rejoin(ctx context.Context, why string, s situation) error {
	if err := etcddata.BeginRejoin(r.Etcd.StateDir, why); err != nil {
		return err
	}
	if !etcddata.Rejoined(r.Etcd.StateDir) {
		began := time.Now()
		if err := r.Manager.Stop(ctx, master.Etcd); err != nil {
			return fmt.Errorf("stop the member: %w", err)
		}
		done, err := r.others(s).Rejoin(ctx, r.Etcd)
		if err != nil {
			return err
		}
		if s.overtaken != nil {
			err = s.overtaken.Save(r.Etcd.StateDir)
		}
		r.lastError = ""
		r.Record(event.Event{
			Source: event.SourceMembership, Unit: master.Etcd, Action: "rejoin", Reason: why, Result: "ok",
			Detail: aside(done.Aside), Took: time.Since(began).Seconds(),
		})
		if err != nil {
			return err
		}
	}
	// The member may take long to serve, since it first fetches all data.
	if err := r.Manager.Start(ctx, master.Etcd); err != nil && ctx.Err() == nil {
		return fmt.Errorf("start the member: %w", err)
	}
	return nil
}

func aside(dir string) string {
	if dir == "" {
		return "there was no old data"
	}
	return "the old data is in " + dir
}

// Report is what GET /v1/node reports about this master's member.
func (r *Rejoiner) Report() *status.OwnEtcd {
	state, why := etcddata.InspectData(r.Etcd.StateDir, r.Etcd.DataDir)
	o := &status.OwnEtcd{Data: string(state), Why: why, Diverged: etcddata.Diverged(r.Etcd.StateDir), Rewound: etcddata.Rewound(r.Etcd.StateDir)}
	if since := r.leaderlessSince.Load(); since != nil {
		o.AloneSince = *since
	}
	if why := r.why.Load(); why != nil {
		o.Rejoins = *why
	}
	if s := r.leftOut.Load(); s != nil {
		o.Overtaken, _ = s.mustRejoin()
		o.Next = s.userAction(r.Master.Name)
	}
	return o
}

// rolledBack returns why the member, which does not serve, cannot continue with data from an older disk
// image, or "". It also reports whether the others can spare it.
func (r *Rejoiner) rolledBack(ctx context.Context, in etcddata.Intent) (why string, dispensable bool) {
	why, id := etcddata.Outdated(r.Etcd.StateDir), in.MemberID
	if why == "" && in.State != etcddata.Removed {
		return "", false
	}
	ms, err := r.Admin.Members(ctx)
	if err != nil {
		return why, false
	}
	if successor, ok := etcdadmin.Successor(ms, in, r.Etcd); ok {
		why, id = "its data is from before it was last rebuilt, as after a return to an older disk image", successor
	}
	_, dispensable = etcdadmin.MayRebuild(ms, id, r.Etcd.PeerURL)
	return why, dispensable
}
