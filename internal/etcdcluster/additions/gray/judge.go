package gray

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"github.com/hactl/hactl/internal/base/knock"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/additions/detour"
	"github.com/hactl/hactl/internal/etcdcluster/additions/election"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// bypassFor is how long after the last verdict on this member's disk its clients stay away.
const bypassFor = 10 * time.Second

// Judge is a member's part in finding the one that works badly.
type Judge struct {
	Config etcdconf.Config
	Detour *detour.Detour

	running atomic.Pointer[judge]
}

// judge belongs to one run of the server.
type judge struct {
	*Judge
	server *etcdserver.EtcdServer
	self   uint64
	orders chan uint64 // leaders to depose

	mu     sync.Mutex
	disk   disk
	syncAt time.Time // when a sync was last seen
	slowAt time.Time // of the last verdict on the own disk
	rest   rest
}

// Run judges until ctx ends. watch must run, too.
func (j *Judge) Run(ctx context.Context, s *etcdserver.EtcdServer, watch *election.Watch) {
	run := &judge{Judge: j, server: s, self: uint64(s.MemberID()), orders: make(chan uint64, 1)}
	j.running.Store(run)
	defer j.running.Store(nil)
	slow := make(chan struct{}, 1)
	var loops sync.WaitGroup
	loops.Go(func() { run.watchDisk(ctx, slow) })
	loops.Go(func() { each(ctx, watch.Late(), func(leader uint64) { run.examinePath(ctx, leader) }) })
	if j.Config.Uses(config.GrayFailover) {
		loops.Go(func() { each(ctx, slow, func(struct{}) { j.Detour.Bypass(ctx, run.needsBypass) }) })
		loops.Go(func() { each(ctx, run.orders, func(leader uint64) { watch.Depose(ctx, leader) }) })
	}
	loops.Wait()
}

func each[T any](ctx context.Context, from <-chan T, do func(T)) {
	for {
		select {
		case <-ctx.Done():
			return
		case v := <-from:
			do(v)
		}
	}
}

// watchDisk compares the own disk with the others' while it is slow. If they are much faster, it gives up the
// leadership, and then wakes slow.
func (j *judge) watchDisk(ctx context.Context, slow chan<- struct{}) {
	syncs, err := logSyncs()
	if err != nil {
		j.Config.Logger.Warn("a slow disk will not be noticed", "member", j.Config.Name, "err", err)
		return
	}
	var before *dto.Histogram
	for now := range sleep.Ticks(ctx, time.Second) {
		var total dto.Metric
		_ = syncs.Write(&total) // a histogram returns no error
		count, sum := total.Histogram.GetSampleCount()-before.GetSampleCount(), total.Histogram.GetSampleSum()-before.GetSampleSum()
		before = total.Histogram
		if count == 0 {
			continue
		}
		j.mu.Lock()
		j.disk, j.syncAt = j.disk.with(time.Duration(sum/float64(count)*float64(time.Second))), now
		own := suspect{j.self, j.disk.slow()}
		j.mu.Unlock()
		if own.sync == 0 || !j.hear(ctx, own, question{}) {
			continue
		}
		if j.server.Lead() == j.self && !j.hear(ctx, own, question{Leader: j.self}) {
			continue
		}
		j.mu.Lock()
		j.slowAt = now
		j.mu.Unlock()
		latest.Wake(slow)
	}
}

func (j *judge) needsBypass() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return time.Since(j.slowAt) < bypassFor
}

// logSyncs returns etcd's histogram of the syncs of its log. The registry hands it out when it is offered an equal
// one. Gathering all metrics each second would cost far more.
func logSyncs() (prometheus.Metric, error) {
	err := prometheus.Register(prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "etcd_disk_wal_fsync_duration_seconds", Help: "The latency distributions of fsync called by WAL.",
	}))
	if known, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		if syncs, ok := known.ExistingCollector.(prometheus.Metric); ok {
			return syncs, nil
		}
	}
	return nil, errors.Join(errors.New("etcd has no histogram of its syncs"), err)
}

// examinePath is called when the leader has answered late. The hearing knocks again, so a short burst of
// losses is no reason for an election.
func (j *judge) examinePath(ctx context.Context, leader uint64) {
	if s := (suspect{member: leader}); s.confirmedBy(j.answer(ctx, question{Leader: leader})) {
		j.hear(ctx, s, question{Leader: leader})
	}
}

// answer returns this member's report, and follows an order.
func (j *judge) answer(ctx context.Context, q question) report {
	r := report{Member: j.self}
	if q.Leader != 0 && !q.Depose {
		peers := map[uint64]string{}
		for _, m := range j.voters() {
			if m.ID != j.server.MemberID() {
				peers[uint64(m.ID)] = wire.HostPort(wire.FirstURL(m.PeerURLs))
			}
		}
		answers := knock.Series(ctx, peers, j.Config.Election/3) // as long as a ping may take
		for id := range peers {
			r.addPath(id, answers[id])
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	_, r.Sync = j.disk.last(fewSeconds)
	r.Quiet = time.Since(j.syncAt)
	if q.Leader == 0 {
		return r
	}
	now, lead := time.Now(), j.server.Lead()
	replaced := lead != 0 && lead != q.Leader // a member forgets a leader that answers late, for a moment
	r.Busy = replaced || j.rest.lasts(now) || j.Detour.Defragments()
	if q.Depose && !r.Busy {
		j.rest.begin(now)
		select {
		case j.orders <- q.Leader:
		default: // two elections are enough
		}
	}
	return r
}

func (j *judge) voters() []*membership.Member {
	return slices.DeleteFunc(j.server.Cluster().Members(), func(m *membership.Member) bool { return m.IsLearner })
}

func (j *judge) logVerdict(s suspect) {
	why := "packets to it are lost"
	if s.sync > 0 {
		why = "its disk needs " + s.sync.Round(time.Millisecond).String() + " for a sync"
	}
	leader := wire.MemberName(j.server.Cluster(), types.ID(s.member))
	j.Config.Logger.Warn("a majority replaces the leader", "member", j.Config.Name, "leader", leader, "why", why)
}
