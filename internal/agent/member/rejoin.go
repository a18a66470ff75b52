package member

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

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

const sourceMembership = "membership"

const (
	// rejoinEvery is the pause between two checks of this master's member.
	rejoinEvery = 2 * time.Second
	// rejoinTimeout is how long one attempt may take, since other changes of members have to
	// finish first.
	rejoinTimeout = time.Minute
	// doubtAgain is how long to wait after it was doubtful which member is wrong, and rebuildAgain
	// the minimum time between two rebuilds of a damaged member.
	doubtAgain   = 30 * time.Second
	rebuildAgain = 24 * time.Hour
)

// rejoiner replaces this master's member by a new one with the others' data if its own are
// useless, because the cluster was recovered without them or they are damaged. The old data are
// kept. It first asks the other masters, and never risks the cluster's quorum.
type rejoiner struct {
	cluster     *config.Cluster
	etcd        etcdconf.Config
	self        *clientv3.Client                                // connected to this master's member
	admin       *etcdadmin.Admin                                // for the other members
	adminOf     func(func(config.Master) bool) *etcdadmin.Admin // for some of the other members
	generations func(ctx context.Context) []etcddata.ReportedGeneration
	master      config.Master // this master, according to its own configuration
	manager     units.Manager
	record      func(event.Event)
	log         *slog.Logger

	looked    atomic.Bool               // alone is valid
	alone     atomic.Pointer[time.Time] // since when the member has had no leader; nil: it has one
	why       atomic.Pointer[string]    // why the member is being replaced; nil: it is not
	leftOut   atomic.Pointer[situation] // the situation in which the member stays out until somebody acts; nil: there is none
	lastError string                    // the last obstacle that was logged

	doubted time.Time // when it was last unclear whether this member is the wrong one
	settled time.Time // when it last compared the members for the alarm CORRUPT
}

func (a *Agent) newRejoiner() (*rejoiner, error) {
	cfg, err := etcdconf.FromConfig(a.cfg.Cluster, a.cfg.Layout, a.self.Name)
	if err != nil {
		return nil, err
	}
	adminOf := func(which func(config.Master) bool) *etcdadmin.Admin {
		var endpoints []string
		for _, m := range a.cfg.Cluster.Masters {
			if m.Name != a.self.Name && which(m) {
				endpoints = append(endpoints, m.EtcdClientURL())
			}
		}
		return etcdadmin.New(etcdadmin.Config{Endpoints: endpoints, TLS: a.etcd.tls, Logger: a.cfg.Logger})
	}
	return &rejoiner{
		cluster: a.cfg.Cluster, etcd: cfg, self: a.etcd.members[a.index()], master: a.self,
		admin: adminOf(func(config.Master) bool { return true }), adminOf: adminOf,
		generations: func(ctx context.Context) []etcddata.ReportedGeneration {
			return api.Generations(ctx, a.cfg.Cluster, a.cfg.Layout, a.self.Name)
		},
		manager: a.cfg.Manager, record: a.events.Record, log: a.cfg.Logger,
	}, nil
}

// generation returns the answer to GET /v1/generation.
func (a *Agent) generation(context.Context) (etcddata.ReportedGeneration, error) {
	g, err := etcddata.ReadGeneration(a.cfg.Layout.State())
	masters := map[string]string{}
	for _, m := range a.cfg.Cluster.Masters {
		masters[m.Name] = m.Address
	}
	return etcddata.ReportedGeneration{Generation: g, Masters: masters}, err
}

// Run checks until ctx ends.
func (r *rejoiner) Run(ctx context.Context) error {
	for {
		err := r.check(ctx)
		if text := fmt.Sprint(err); err != nil && text != r.lastError && ctx.Err() == nil {
			r.log.Warn("the etcd member cannot rejoin yet", "err", err)
			r.lastError = text
		}
		select {
		case <-ctx.Done():
			return nil
		case <-beat.After(rejoinEvery):
		}
	}
}

func (r *rejoiner) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	s := r.situation(ctx)
	r.noteLeader(s.serves)
	why, do := s.mustRejoin()
	if s.alarmed && !do {
		if err := r.settleAlarm(ctx); err != nil {
			r.log.Warn("the damaged etcd member is not known yet", "err", err)
		}
	}
	if do && r.cluster.HasSpares() {
		ms, err := r.others(s).Members(ctx)
		if err != nil || etcdadmin.Replaced(ms, r.cluster, r.etcd.Name) {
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
			if err := r.manager.Start(ctx, master.Etcd); err != nil {
				return fmt.Errorf("start the member again: %w", err)
			}
		}
		return etcddata.EndRejoin(r.etcd.StateDir)
	}
	shown := why
	if s.keep != nil {
		shown += "; if that cluster is lost, cancel this on " + r.master.Name + ": " + etcddata.CancelDiscard(r.etcd.StateDir)
	}
	r.why.Store(&shown)
	return r.rejoin(ctx, why, s)
}

// others returns a client for the members of the cluster that this member should join.
func (r *rejoiner) others(s situation) *etcdadmin.Admin {
	if s.keep != nil {
		return r.adminOf(func(m config.Master) bool { return slices.Contains(s.keep, m.Name) })
	}
	if s.overtaken == nil {
		return r.admin
	}
	return r.adminOf(func(m config.Master) bool { return slices.Contains(s.mastersIn, m.Name) }) // other masters may still be in the old cluster
}

// follows reports whether the member had a leader at the last check.
func (r *rejoiner) follows() bool { return r.looked.Load() && r.alone.Load() == nil }

// noteLeader records since when the member has had no leader.
func (r *rejoiner) noteLeader(serves bool) {
	defer r.looked.Store(true)
	if serves {
		r.alone.Store(nil)
	} else if r.alone.Load() == nil {
		now := time.Now().UTC().Truncate(time.Second)
		r.alone.Store(&now)
	}
}

// situation is everything that decides whether this master's member has to be replaced.
type situation struct {
	manual      bool     // the configuration has turned automatic rebuilds off
	away        bool     // this machine does not have its master's configured address
	interrupted string   // the reason of an interrupted attempt; empty: there was none
	serves      bool     // the member answers and has a leader
	alarmed     bool     // the cluster has the alarm CORRUPT, whichever member that names
	corrupt     bool     // the members report that its data differ from the others'
	fault       string   // why it does not start with its data; empty: they are usable
	rolledBack  string   // why its data, from an older disk image, cannot catch up; empty: they can
	keep        []string // the masters whose data a person has chosen instead of its own; nil: none
	// overtaken is the newer generation of the cluster in which other masters are; nil: there is
	// none.
	overtaken      *etcddata.Generation
	mastersIn      []string // the masters that report to be in it
	unnamed        string   // one of them whose configuration has no master with this name and address
	hasLaterWrites bool     // the member served when that generation began, and has writes that it lacks
	spared         bool     // the others have a quorum without it, and no other member is being replaced
	canReturn      bool     // an attempt was started, but the member can still continue with its old data
}

// mustRejoin reports whether the agent has to replace the member, and why. A reason without do means
// that the user has to act.
func (s situation) mustRejoin() (why string, do bool) {
	why, do = s.needsRebuild()
	if do && s.manual && s.keep == nil && s.interrupted == "" { // one that has begun is finished
		return why + "; but autoRebuild is off in the configuration", false
	}
	return why, do
}

// needsRebuild is mustRejoin with automatic rebuilds on.
func (s situation) needsRebuild() (why string, do bool) {
	switch {
	case s.away:
		return "", false
	case s.keep != nil:
		return "hactl recover --keep chose the data of " + strings.Join(s.keep, " and "), true
	case s.corrupt && s.spared:
		return "its data differ from the others'", true
	case s.interrupted != "" && !s.serves && (s.spared || !s.canReturn):
		return s.interrupted, true
	case s.serves:
		return "", false
	case s.overtaken != nil:
		why = "the cluster went on without it: " + s.overtaken.String()
		if s.unnamed != "" {
			return fmt.Sprintf("%s; but the configuration of %s has no master with this name and address", why, s.unnamed), false
		}
		if s.hasLaterWrites {
			return why + "; but it has later writes", false
		}
		// A restore goes back in time on purpose, and asks the user of each master.
		return why, s.overtaken.Cause == etcddata.Recovering
	case s.rolledBack != "" && s.spared:
		return s.rolledBack, true
	case s.fault != "" && s.spared:
		return s.fault, true
	}
	return "", false
}

// userAction returns what the user has to run on this master if its agent leaves the member out.
func (s situation) userAction(master string) string {
	_, needed := s.needsRebuild()
	switch {
	case needed:
		return "hactl etcd member replace " + master
	case s.unnamed != "":
		return "hactl reset, then hactl join"
	case s.hasLaterWrites:
		return "hactl etcd member replace " + master + ", which discards those writes"
	default:
		return "hactl restore, with the same backup"
	}
}

func (r *rejoiner) situation(ctx context.Context) situation {
	s := situation{away: !etcdconf.OwnsAddress(r.etcd), interrupted: etcddata.Rejoining(r.etcd.StateDir)}
	s.manual = !r.etcd.Uses(config.AutoRebuild)
	asked, cancel := context.WithTimeout(ctx, markTimeout)
	st, err := statusOf(asked, r.self)
	cancel()
	s.serves = err == nil && st.Leader != 0
	s.alarmed = s.serves && slices.ContainsFunc(st.Errors, func(e string) bool { return strings.Contains(e, etcdadmin.Corrupt) })
	s.keep = etcddata.Discarded(r.etcd.StateDir)
	if s.away || s.keep != nil || s.serves && !s.alarmed {
		return s
	}
	in, err := etcddata.ReadIntent(r.etcd.StateDir)
	if err != nil || in.ClusterID == "" {
		return s // it was never a member
	}
	if !s.serves {
		own, err := etcddata.ReadGeneration(r.etcd.StateDir)
		if err != nil {
			return s
		}
		reported := r.generations(ctx)
		if g, ok := etcddata.Overtaken(own, etcddata.GenerationsIn(reported)); ok {
			s.overtaken = &g
			s.mastersIn, s.unnamed = r.mastersOf(g, reported)
			s.hasLaterWrites = !etcddata.Yields(r.etcd.StateDir, r.etcd.DataDir, g)
			return s
		}
		if s.interrupted == "" {
			if etcddata.Diverged(r.etcd.StateDir) != "" {
				return s // it has the only copy of some writes
			}
			if s.rolledBack, s.spared = r.rolledBack(ctx, in); s.rolledBack != "" {
				return s
			}
		}
		if s.fault = etcddata.Fault(r.etcd.StateDir); s.fault == "" && s.interrupted == "" {
			return s
		}
	}
	ms, err := r.admin.Members(ctx)
	if err != nil {
		return s
	}
	s.corrupt, s.spared = etcdadmin.MayRebuild(ms, in.MemberID, r.etcd.PeerURL)
	s.canReturn = s.interrupted != "" && etcdadmin.CanReturn(ms, in.MemberID, r.etcd)
	if s.interrupted == "" && s.spared && (s.corrupt || s.fault != "") {
		s.spared = r.isWrong(ctx, ms, in.MemberID)
	}
	return s
}

// mastersOf returns the masters that report to be in g, and one of them that does not know this
// master.
func (r *rejoiner) mastersOf(g etcddata.Generation, reported []etcddata.ReportedGeneration) (names []string, unnamed string) {
	for _, t := range reported {
		if t.ClusterID != g.ClusterID {
			continue
		}
		if names = append(names, t.By); !t.Names(r.master.Name, r.master.Address) {
			unnamed = t.By
		}
	}
	return names, unnamed
}

// isWrong reports whether this member's data are the ones to discard: a majority has others, and it
// was not replaced recently. After a negative result it waits for a while, since the check reads
// every key.
func (r *rejoiner) isWrong(ctx context.Context, ms []etcdadmin.MemberStatus, id string) bool {
	if time.Since(r.doubted) < doubtAgain {
		return false
	}
	if !etcdadmin.RebuiltSince(r.etcd, time.Now().Add(-rebuildAgain)) && r.admin.Agree(ctx, ms, id) {
		return true
	}
	r.doubted = time.Now()
	r.log.Warn("the etcd member is said to be damaged, but is not replaced automatically: no majority confirms that, or it was replaced recently")
	return false
}

// rejoin replaces the member by a new one, in the generation that overtook it, if there is one.
func (r *rejoiner) rejoin(ctx context.Context, why string, s situation) error {
	if err := etcddata.BeginRejoin(r.etcd.StateDir, why); err != nil {
		return err
	}
	if !etcddata.Rejoined(r.etcd.StateDir) {
		began := time.Now()
		if err := r.manager.Stop(ctx, master.Etcd); err != nil {
			return fmt.Errorf("stop the member: %w", err)
		}
		done, err := r.others(s).Rejoin(ctx, r.etcd)
		if err != nil {
			return err
		}
		if s.overtaken != nil {
			err = s.overtaken.Save(r.etcd.StateDir)
		}
		r.lastError = ""
		r.record(event.Event{
			Source: sourceMembership, Unit: master.Etcd, Action: "rejoin", Reason: why, Result: "ok",
			Detail: aside(done.Aside), Took: time.Since(began).Seconds(),
		})
		if err != nil {
			return err
		}
	}
	// The member may take long to serve, since it first fetches all data.
	if err := r.manager.Start(ctx, master.Etcd); err != nil && ctx.Err() == nil {
		return fmt.Errorf("start the member: %w", err)
	}
	return nil
}

func aside(dir string) string {
	if dir == "" {
		return "there were no old data"
	}
	return "the old data are in " + dir
}

// ownEtcd is what GET /v1/node reports about this master's member.
func (r *rejoiner) ownEtcd() *status.OwnEtcd {
	state, why := etcddata.InspectData(r.etcd.StateDir, r.etcd.DataDir)
	o := &status.OwnEtcd{Data: string(state), Why: why, Diverged: etcddata.Diverged(r.etcd.StateDir)}
	if since := r.alone.Load(); since != nil {
		o.AloneSince = *since
	}
	if why := r.why.Load(); why != nil {
		o.Rejoins = *why
	}
	if s := r.leftOut.Load(); s != nil {
		o.Overtaken, _ = s.mustRejoin()
		o.Next = s.userAction(r.master.Name)
	}
	return o
}
