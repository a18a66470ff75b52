package etcdcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/additions/detour"
	"github.com/hactl/hactl/internal/etcdcluster/additions/election"
	"github.com/hactl/hactl/internal/etcdcluster/additions/gray"
	"github.com/hactl/hactl/internal/etcdcluster/additions/repeat"
	"github.com/hactl/hactl/internal/etcdcluster/additions/standin"
	"github.com/hactl/hactl/internal/etcdcluster/backlog"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/etcdlog"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// startExtension is the extra time for which the supervisor is asked while a member starts, again
// and again. A member without a quorum is not unhealthy, and a restart would not help it.
const startExtension = 30 * time.Second

// Member is an etcd member that is embedded in this process. etcd exits the process if its disk
// fails, so nothing else should run in it.
type Member struct {
	cfg        etcdconf.Config
	metrics    *metrics
	stopReason atomic.Pointer[string] // why etcd stopped, from its log
	removed    atomic.Bool
	// admitted is set once clients may be answered.
	admitted atomic.Bool
	server   atomic.Pointer[etcdserver.EtcdServer] // nil until it was started
	repeat   repeat.Interceptor
	detour   *detour.Detour
	gray     *gray.Judge
	// refusedLearner gets a value if the server must start again; see ReplayedAddition.
	refusedLearner chan struct{}

	answered     map[string]bool // masters that have reported their generation since the start
	otherCluster string          // the ID of a cluster that was recovered while this member served; empty: none
}

// New returns a member that does not run yet, or all errors in cfg.
func New(cfg etcdconf.Config) (*Member, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	metrics, err := newMetrics(cfg.Registerer)
	if err != nil {
		return nil, err
	}
	m := &Member{cfg: cfg, metrics: metrics, refusedLearner: make(chan struct{}, 1), answered: map[string]bool{}}
	m.detour = detour.New(cfg, m.Server, metrics.detour)
	m.gray = &gray.Judge{Config: cfg, Detour: m.detour}
	return m, nil
}

// Server returns the embedded server, or nil until it has started.
func (m *Member) Server() *etcdserver.EtcdServer { return m.server.Load() }

// Run runs the member until ctx ends, and then stops it gracefully: a leader hands its leadership
// over, clients are sent to other members, and the server closes. It then returns nil, or
// ErrCloseTimeout if closing took too long.
//
// It returns a refusal (exit code 3) if the member must not continue. This wraps ErrNoIntent,
// ErrDataLost, ErrOtherCluster, ErrOtherMember, ErrRemoved, ErrOvertaken, ErrOutdated or ErrDiverged,
// or ErrCorrupt if its data differs from that of a majority. It returns ErrInUse if another process runs the
// member, and ErrStopped if etcd ended unexpectedly.
func (m *Member) Run(ctx context.Context) error {
	if err := os.MkdirAll(m.cfg.StateDir, 0o700); err != nil {
		return fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	}
	unlock, err := etcddata.Lock(m.cfg.StateDir)
	if err != nil {
		return m.inUse(err)
	}
	defer unlock()
	plan, err := m.prepare()
	if err == nil && plan.restart {
		err = m.mayContinue(ctx, plan)
	}
	if err != nil {
		return m.inUse(err)
	}
	leave, err := m.awaitVote(ctx, plan)
	if err != nil {
		return m.inUse(err)
	}
	defer leave()
	if ctx.Err() != nil {
		return nil
	}
	if err := etcddata.RecordReturn(m.cfg.StateDir, m.cfg.DataDir, time.Now().UTC()); err != nil {
		m.cfg.Logger.Warn("cannot record the member's downtime", "member", m.cfg.Name, "err", err)
	}

	err = m.run(ctx, plan)
	for startsAgain(err) {
		m.cfg.Logger.Info("etcd member restarts", "member", m.cfg.Name, "why", err)
		if errors.Is(err, errNobodyToJoin) {
			m.extendStartTimeout()
			m.status("waiting: %v", err)
			if !sleep.For(ctx, joinPause) {
				return nil
			}
		}
		if plan, err = m.prepare(); err != nil {
			return m.inUse(err)
		}
		err = m.run(ctx, plan)
	}
	return err
}

// errNobodyToJoin ends the first start of a member while the others are down, as when all machines boot at once.
var errNobodyToJoin = errors.New("no other member responds; check that they run, and that their peer ports can be reached from here")

// joinPause is the time between such starts.
const joinPause = time.Second

func startsAgain(err error) bool {
	temporary := errors.Is(err, errNameInSnapshot) || errors.Is(err, errRefusedLearner) || errors.Is(err, errNobodyToJoin)
	return temporary && !errors.Is(err, ErrCloseTimeout)
}

// run runs the server once.
func (m *Member) run(ctx context.Context, plan startPlan) error {
	streams, endStreams := context.WithCancel(context.Background())
	defer endStreams()
	m.admitted.Store(false)
	e, err := m.start(ctx, streams, plan)
	if e == nil { // it has failed, or was stopped while starting
		return err
	}
	if err := m.record(e, plan); err != nil {
		endStreams()
		return errors.Join(err, m.close(e))
	}
	err = m.serve(ctx, e, plan)
	if err == nil || errors.Is(err, ErrCorrupt) {
		m.cfg.Notify("STOPPING=1")
		m.handOver(e.Server)
	}
	endStreams()
	return errors.Join(err, m.close(e))
}

// inUse adds the member's name to err and, if another process has the member's lock, how to
// free it.
func (m *Member) inUse(err error) error {
	if _, ok := errors.AsType[*exitcode.Error](err); ok {
		return err
	}
	err = fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	if errors.Is(err, etcddata.ErrInUse) {
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("stop the other process first: %s", m.cfg.Commands.StopEtcd(m.cfg.Name))
	}
	return err
}

// mayContinue asks the others whether this machine's member may still run with its data.
func (m *Member) mayContinue(ctx context.Context, plan startPlan) error {
	alone := make(chan error, 1)
	go func() { alone <- m.checkForTwin(ctx, plan.clusterID, plan.memberID, plan.at) }()
	err := m.checkOvertaken(ctx, plan.clusterID)
	return cmp.Or(<-alone, err)
}

// start starts the server. If ctx ends meanwhile, it returns nil and no error. etcd's own start
// takes no context, and may wait for other members.
func (m *Member) start(ctx, streams context.Context, plan startPlan) (*embed.Etcd, error) {
	started := make(chan struct{})
	cfg, err := embedConfig(streams, m.cfg, plan, etcdlog.New(m.cfg, etcdlog.Hooks{
		Forgotten:        m.noteForgotten,
		ServerError:      m.noteStopReason,
		RefusedChange:    func() { m.forgetRefusedChange(started) },
		ReplayedAddition: func(id string) { m.replayedAddition(id, plan, started) },
	}))
	if err != nil {
		return nil, fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	}
	cfg.GRPCAdditionalServerOptions = append(cfg.GRPCAdditionalServerOptions, m.interceptors()...)
	m.cfg.Logger.Info("etcd member starts", "member", m.cfg.Name, "as", plan.describe(), "data", m.cfg.DataDir, "disabled", m.cfg.Disabled)
	m.status("starting: %s", plan.describe())
	type result struct {
		e   *embed.Etcd
		err error
	}
	done := make(chan result, 1)
	go func() {
		e, err := embed.StartEtcd(cfg)
		if err == nil {
			commits := committer{server: e.Server, database: e.Server.Backend, registry: m.cfg.Kubernetes.Dir()}
			e.Server.GoAttach(commits.run)
			m.server.Store(e.Server)
			close(started)
		}
		done <- result{e, err}
	}()
	ticker := time.NewTicker(startExtension / 3)
	defer ticker.Stop()
	var giveUp <-chan time.Time
	stop := ctx.Done()
	for {
		select {
		case r := <-done:
			switch {
			case r.err != nil && ctx.Err() != nil:
				return nil, nil
			case r.err != nil:
				return nil, startError(r.err, m.cfg)
			case ctx.Err() != nil:
				return nil, m.close(r.e)
			}
			return r.e, nil
		case <-ticker.C:
			m.extendStartTimeout()
		case <-stop:
			giveUp, stop = time.After(m.cfg.CloseTimeout), nil
		case <-giveUp:
			return nil, fmt.Errorf("etcd member %s: it was still starting: %w", m.cfg.Name, ErrCloseTimeout)
		}
	}
}

// startError adds to the usual errors of a start what to do about them.
func startError(err error, cfg etcdconf.Config) error {
	text := err.Error()
	e := exitcode.Errorf(exitcode.Failed, "etcd member %s: start: %w", cfg.Name, err)
	switch {
	case strings.Contains(text, "already been bootstrapped"):
		e = exitcode.Errorf(exitcode.Refused, "etcd member %s: %w: the other members already know it by this intent", cfg.Name, etcddata.ErrDataLost)
		return e.WithHint("hactl etcd member replace %s, on this machine, makes it a new member", cfg.Name)
	case strings.Contains(text, "address already in use"):
		return e.WithHint("find who has the port: ss -ltnp")
	case strings.Contains(text, "cannot fetch cluster info"):
		return errNobodyToJoin
	}
	return e
}

func (p startPlan) describe() string {
	switch {
	case p.clusterID != 0 && p.intent.State != etcddata.Pending:
		return "member " + wire.ID(p.memberID)
	case p.intent.Action == etcddata.Create:
		return "founder of a new cluster"
	default:
		return "new member of an existing cluster"
	}
}

// record writes into the intent which member this machine is now.
func (m *Member) record(e *embed.Etcd, plan startPlan) error {
	member, cluster := uint64(e.Server.MemberID()), uint64(e.Server.Cluster().ID())
	otherMember, otherCluster := plan.memberID != 0 && member != plan.memberID, plan.clusterID != 0 && cluster != plan.clusterID
	if otherMember || otherCluster {
		return refuse(etcddata.ErrOtherMember, "etcd is member %s of cluster %s, the intent says member %s of cluster %s",
			wire.ID(member), wire.ID(cluster), wire.ID(plan.memberID), wire.ID(plan.clusterID))
	}
	if err := etcddata.RemoveNote(m.cfg.StateDir, layout.EtcdStartingName); err != nil {
		return err
	}
	if !etcddata.Differs(m.cfg.StateDir) { // only a comparison ends that fault
		if err := etcddata.RemoveNote(m.cfg.StateDir, layout.EtcdFaultName); err != nil {
			return err
		}
	}
	if plan.intent.State == etcddata.Used {
		return nil
	}
	if err := plan.intent.Advance(m.cfg.StateDir, etcddata.Used, member, cluster); err != nil {
		return fmt.Errorf("record what this machine is: %w", err)
	}
	return nil
}

// serve serves clients until ctx ends, and then returns nil. It returns an error if the server
// ends, or the member must not continue.
func (m *Member) serve(ctx context.Context, e *embed.Etcd, plan startPlan) error {
	began := time.Now()
	ticker := time.NewTicker(startExtension / 3)
	defer ticker.Stop()
	m.extendStartTimeout()
	quorum := e.Server.ReadyNotify()
	compared := make(chan error, 1)
	var ready <-chan time.Time
	var background sync.WaitGroup
	defer m.metrics.ready.Set(0)
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	replaced := make(chan error, 3)
	cluster, member := uint64(e.Server.Cluster().ID()), uint64(e.Server.MemberID())
	led := func() bool { return e.Server.Leader() != 0 }
	background.Go(func() { replaced <- m.guardGeneration(ctx, cluster, led) })
	background.Go(func() {
		replaced <- m.watchForTwin(ctx, cluster, member, func() (bool, addresses) { return led(), addressesOf(e.Server) })
	})
	background.Go(func() { replaced <- m.guardHistory(ctx, led) })
	stuck := make(chan struct{})
	if !plan.restart && plan.intent.Action == etcddata.Join {
		background.Go(func() {
			if publishIsStuck(ctx, e.Server.ReadyNotify(), func() bool { return hasName(e.Server) }) {
				close(stuck)
			}
		})
	}
	for {
		select {
		case err := <-replaced:
			return err
		case <-stuck:
			return errNameInSnapshot
		case <-m.refusedLearner:
			return errRefusedLearner
		case <-quorum:
			quorum = nil
			if !etcddata.Differs(m.cfg.StateDir) {
				ready = time.After(compareWait)
			}
			m.startAudit(ctx, e.Server, plan.restart, compared)
		case err := <-compared:
			if err != nil {
				return err
			}
			if !m.admitted.Load() {
				ready = time.After(0)
			}
		case <-ready:
			ready = nil
			if m.cfg.Uses(config.RepeatWrites) {
				m.repeat.Start(e.Server, m.metrics.heldWrite)
			}
			if err := etcddata.RemoveNote(m.cfg.StateDir, layout.EtcdOutdatedName); err != nil { // it has caught up under another leader
				return err
			}
			m.admitted.Store(true)
			ticker.Stop()
			m.cfg.Logger.Info("etcd member serves", "member", m.cfg.Name, "took", time.Since(began).Round(time.Millisecond))
			m.cfg.Notify("READY=1")
			m.metrics.ready.Set(1)
			background.Go(func() { m.reportRole(ctx, e.Server) })
			if m.cfg.WatchdogEvery > 0 {
				background.Go(func() { m.feedWatchdog(ctx, e.Server) })
			}
			watch := election.NewWatch(m.cfg, e.Server)
			background.Go(func() { watch.Run(ctx) })
			background.Go(func() { m.gray.Run(ctx, e.Server, watch) })
			background.Go(func() { m.keepGeneration(ctx, e.Server) })
			background.Go(func() { m.serveSocket(ctx, etcddata.OwnSocket(m.cfg.StateDir), e.Server, sendDatabase) })
			background.Go(func() { m.serveSocket(ctx, etcddata.BacklogSocket(m.cfg.StateDir), e.Server, backlog.Answer) })
			background.Go(func() { standin.ServeOwn(ctx, m.cfg, e) })
		case <-ticker.C:
			m.extendStartTimeout()
		case <-ctx.Done():
			return nil
		case <-e.Server.StopNotify():
			return m.stopped(e)
		case err := <-e.Err():
			if m.removed.Load() { // listeners that wait for it to get ready fail before the server has stopped
				return m.stopped(e)
			}
			return fmt.Errorf("etcd member %s: %w: %w", m.cfg.Name, ErrStopped, wire.ListenerError(err))
		}
	}
}

// extendStartTimeout asks the supervisor for more time, because the member is still starting.
func (m *Member) extendStartTimeout() {
	m.cfg.Notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startExtension.Microseconds()))
	m.status("waiting for a quorum")
}

func (m *Member) status(format string, args ...any) {
	m.cfg.Notify("STATUS=" + fmt.Sprintf(format, args...))
}

// noteStopReason records the reason that etcd logs for its end.
func (m *Member) noteStopReason(why string) {
	m.stopReason.Store(&why)
	if strings.Contains(why, "permanently removed from the cluster") {
		m.removed.Store(true)
	}
}

// stopped returns why the server stopped unexpectedly. If the member was removed, it records that,
// so that a restart does not try again.
func (m *Member) stopped(e *embed.Etcd) error {
	if !m.removed.Load() && e.Server.Cluster().Member(e.Server.MemberID()) != nil {
		why := "no reason given"
		if s := m.stopReason.Load(); s != nil {
			why = *s
		}
		return fmt.Errorf("etcd member %s: %w: %s", m.cfg.Name, ErrStopped, why)
	}
	err := error(refuse(etcddata.ErrRemoved, "member %s (%s)", m.cfg.Name, e.Server.MemberID()).
		WithHint("hactl etcd member replace %s, on this machine, makes it a member again", m.cfg.Name))
	in, rerr := etcddata.ReadIntent(m.cfg.StateDir)
	if rerr == nil {
		rerr = in.Advance(m.cfg.StateDir, etcddata.Removed, uint64(e.Server.MemberID()), uint64(e.Server.Cluster().ID()))
	}
	return errors.Join(err, rerr)
}

// close closes the server, or gives up after CloseTimeout, because etcd's Close can hang.
func (m *Member) close(e *embed.Etcd) error {
	m.status("closing")
	began := time.Now()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if !ready(e.Server) || e.Server.Leader() == 0 {
			// Close would wait for listeners and requests, which wait for a quorum.
			e.Server.HardStop()
		}
		// The others may be stopping too. Close then waits for requests, and for a successor as the
		// leader, each time for 5 s and two election timeouts.
		defer time.AfterFunc(m.cfg.CloseTimeout/2, e.Server.HardStop).Stop()
		e.Close()
	}()
	select {
	case <-done:
		m.cfg.Logger.Info("etcd member closed", "member", m.cfg.Name, "took", time.Since(began).Round(time.Millisecond))
		return nil
	case <-time.After(m.cfg.CloseTimeout):
		return fmt.Errorf("etcd member %s: %w (%v)", m.cfg.Name, ErrCloseTimeout, m.cfg.CloseTimeout)
	}
}

// ready reports whether the server has had a leader since it started.
func ready(s *etcdserver.EtcdServer) bool {
	select {
	case <-s.ReadyNotify():
		return true
	default:
		return false
	}
}
