package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
)

const (
	// markPrefix has a key for each quarantined host. Only the host itself writes it,
	// to etcd and not by gossip. It disappears with the host's lease when the host dies; after
	// that the balancers' probes are enough.
	markPrefix = layout.KeyQuarantined
	// rebootKey exists for rebootQuiet after a host has gone down for a reboot.
	rebootKey = layout.KeyReboot
)

const (
	markEvery = time.Second
	markTTL   = 30 * time.Second
	markRenew = 10 * time.Second
	// markConfirm is how long a host must go on failing once the cluster has room for its mark.
	// Room comes when a quorum returns or another mark goes, which is when hosts recover.
	markConfirm = 10 * time.Second
	// rebootAfter is how long a host must have been quarantined before it may reboot.
	rebootAfter = 5 * time.Minute
	// rebootQuiet is how long no other host may reboot after that.
	rebootQuiet = 10 * time.Minute
	// minRebootInterval is the minimum time between two reboots of one host: if one did not help, the
	// next will not either.
	minRebootInterval = 24 * time.Hour
)

// Drainer is what a Quarantine needs of this host's balancer.
type Drainer interface {
	Drain(ctx context.Context, backend string) error
	Undrain(ctx context.Context, backend string) error
}

// Quarantine takes this host out of service if it cannot be repaired: it writes a mark to etcd, and
// singletons leave. It also drains the API servers of all quarantined hosts in this host's balancer.
type Quarantine struct {
	Client     *clientv3.Client
	Marks      *etcdconn.Changes // of layout.KeyQuarantined; nil: the marks are read in every round
	Self       string
	Masters    func() int // how many there are now
	Singletons []string
	File       string // stores what must survive the agent
	StateDir   string // of this master's member
	Units      func() []watchdog.TargetStatus
	Manager    units.Manager
	Balancer   Drainer
	Outsider   *Outsider // nil: there is none
	// Reboot is called for a host that has been quarantined for rebootAfter; nil: never. It
	// returns an error if the reboot is not permitted.
	Reboot func(ctx context.Context) error
	Record func(event.Event)

	state       markState
	marked      atomic.Pointer[watchdog.Mark] // for the status; nil while etcd does not have it
	drained     time.Time                     // when the balancer last got all marks
	publishedAt time.Time                     // when the mark was last written to etcd
	published   bool                          // etcd has the mark
	roomSince   time.Time                     // since when the cluster has had room for the mark; zero: it has none
	refused     string                        // why the mark was not written
}

// NewQuarantine returns this host's Quarantine. hasLeader reports whether its etcd member follows a leader.
func NewQuarantine(env part.Env, w *Watchdog, hasLeader func() bool) *Quarantine {
	c, l, client := env.Cluster, env.Layout, env.Etcd.Cluster
	q := &Quarantine{
		Client: client, Marks: &etcdconn.Changes{Client: client, Prefix: markPrefix},
		Self: env.Self.Name, Masters: func() int { return env.Etcd.Present(c.Seats()) }, Singletons: env.Singletons(),
		File: l.QuarantineFile(), StateDir: l.State(), Units: w.Units, Manager: env.Manager, Balancer: env.Balancer, Record: env.Record,
		Outsider: &Outsider{Layout: l, Units: master.UnitNames(c), Client: client, Manager: env.Manager, Follows: hasLeader, Record: env.Record},
	}
	if c.Watchdog.Reboot == config.RebootAllowed {
		q.Reboot = func(ctx context.Context) error { return q.rebootHost(ctx, w.permits.Reboot) }
	}
	return q
}

// Reason returns why this host is quarantined; empty: it is not.
func (q *Quarantine) Reason() string {
	if mark := q.marked.Load(); mark != nil {
		return mark.Reason
	}
	return ""
}

// markState is the content of a Quarantine's file.
type markState struct {
	Mark     watchdog.Mark `json:"mark"`
	Stopped  []string      `json:"stopped,omitempty"` // podmasters that were stopped here
	Drained  []string      `json:"drained,omitempty"` // backends that were drained here
	Rebooted time.Time     `json:"rebooted,omitzero"` // when the host was last rebooted
}

// Run updates this host's mark, and reacts to the others', until ctx ends.
func (q *Quarantine) Run(ctx context.Context) error {
	if b, err := os.ReadFile(q.File); err == nil {
		_ = json.Unmarshal(b, &q.state) // treat a damaged file as empty
	}
	for range beat.Rounds(ctx, markEvery) {
		q.step(ctx, time.Now())
	}
	return nil
}

func (q *Quarantine) step(ctx context.Context, now time.Time) {
	if q.Outsider != nil && q.Outsider.step(ctx, now) {
		return // a machine that is not a master of the cluster must not take part
	}
	before := q.state.Mark
	policy := watchdog.MarkPolicy{After: inject.Timer(watchdog.MarkAfter), Until: inject.Timer(watchdog.MarkUntil)}
	q.state.Mark = before.Next(policy, map[string]bool{master.Etcd: true, master.APIServer: true}, unlessRemoved(q.StateDir, q.Units()), now)
	mark := q.state.Mark
	if mark.On != before.On {
		action := "unmark"
		if mark.On {
			action = "mark"
		}
		q.record(action, mark.Reason+before.Reason, nil)
		_ = q.save()
	}
	confirmed := q.confirm(ctx, now)
	mayPublish := q.published || confirmed
	current := mark.On && mayPublish && q.publish(ctx, now)
	if inEffect := q.published || len(q.state.Stopped) > 0; inEffect && !mark.On {
		q.withdraw(ctx)
	}
	if mark.On && q.published {
		q.marked.Store(&mark)
	} else {
		q.marked.Store(nil)
	}
	q.drainMarked(ctx, now)
	// Units come last, because they take their time.
	switch {
	case current:
		q.stopSingletons(ctx)
	case !mark.On:
		q.startSingletons(ctx)
	}
	if q.published && q.Reboot != nil && q.state.mayReboot(inject.Timer(rebootAfter), now) {
		q.tryReboot(ctx, now)
	}
}

// confirm reports whether a failing host that has no mark in etcd has gone on failing for markConfirm
// while it could have had one.
func (q *Quarantine) confirm(ctx context.Context, now time.Time) bool {
	if q.published || q.state.Mark.IllSince.IsZero() {
		q.roomSince = time.Time{}
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	if _, err := q.room(ctx); err != nil {
		q.roomSince = time.Time{}
		q.refuse(err)
		return false
	}
	if q.roomSince.IsZero() {
		q.roomSince = now
	}
	return q.state.Mark.FailedAt.Sub(q.roomSince) >= markConfirm
}

// refuse records, once, why the mark is not in etcd.
func (q *Quarantine) refuse(err error) {
	if q.state.Mark.On && !q.published && err.Error() != q.refused {
		q.refused = err.Error()
		q.record("hold", q.state.Mark.Reason, err)
	}
}

// publish writes or renews the mark in etcd, unless too many masters are quarantined. It reports whether
// the mark is current.
func (q *Quarantine) publish(ctx context.Context, now time.Time) bool {
	if q.published && now.Sub(q.publishedAt) < markRenew {
		return true
	}
	if err := q.put(ctx); err != nil {
		q.refuse(err)
		q.published = q.published && now.Sub(q.publishedAt) < markTTL
		return false
	}
	if !q.published {
		q.record("drain", q.state.Mark.Reason, nil)
		q.Marks.ReadAgain()
	}
	q.published, q.publishedAt, q.refused = true, now, ""
	return true
}

// errTooMany is the reason for which a mark is not published.
var errTooMany = errors.New("too many masters are quarantined already: some must serve")

// room returns an error if this host's mark would leave fewer than a majority without one, and
// else the revision at which it counted.
func (q *Quarantine) room(ctx context.Context) (revision int64, err error) {
	marks, err := q.Client.Get(ctx, markPrefix, clientv3.WithPrefix())
	if err != nil {
		return 0, fmt.Errorf("quarantine this host: %w", err)
	}
	others := 0
	for _, kv := range marks.Kvs {
		if string(kv.Key) != markPrefix+q.Self {
			others++
		}
	}
	if others >= majority.Tolerates(q.Masters()) {
		return 0, errTooMany
	}
	return marks.Header.Revision, nil
}

// put writes the mark if there is room for it.
func (q *Quarantine) put(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	counted, err := q.room(ctx)
	if err != nil {
		return err
	}
	lease, err := q.Client.Grant(ctx, int64(markTTL.Seconds()))
	if err != nil {
		return fmt.Errorf("quarantine this host: %w", err)
	}
	// Fail if another host has written its mark since we counted.
	resp, err := q.Client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(markPrefix).WithPrefix(), "<", counted+1)).
		Then(clientv3.OpPut(markPrefix+q.Self, q.state.Mark.Reason, clientv3.WithLease(lease.ID))).Commit()
	if err != nil {
		return fmt.Errorf("quarantine this host: %w", err)
	}
	if !resp.Succeeded {
		return fmt.Errorf("quarantine this host: another one did so at the same time")
	}
	return nil
}

// stopSingletons stops those podmasters of this host for which another master is waiting.
func (q *Quarantine) stopSingletons(ctx context.Context) {
	for _, name := range q.Singletons {
		unit := master.Podmaster + name
		if slices.Contains(q.state.Stopped, unit) || !q.running(ctx, unit) || !q.hasOtherCandidate(ctx, name) {
			continue
		}
		q.state.Stopped = append(q.state.Stopped, unit)
		_ = q.save() // save first, so that they are started again whatever happens
		changeUnit(ctx, q.Record, "stop", unit, "this host is quarantined", q.Manager.Stop)
	}
}

func (q *Quarantine) running(ctx context.Context, unit string) bool {
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	states, err := q.Manager.Units(ctx)
	return err == nil && slices.ContainsFunc(states, func(s units.State) bool { return s.Name == unit && s.MainPID != 0 })
}

// hasOtherCandidate reports whether another master would take the singleton.
func (q *Quarantine) hasOtherCandidate(ctx context.Context, name string) bool {
	prefix, err := etcdlock.Prefix(name)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	resp, err := q.Client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return false
	}
	infos := etcdlock.Parse(resp.Kvs)
	if len(infos) == 0 {
		return false
	}
	heldByOther := infos[0].Holder != "" && infos[0].Holder != q.Self
	return heldByOther || slices.ContainsFunc(infos[0].Waiting, func(c etcdlock.Candidate) bool { return c.Name != q.Self })
}

// withdraw removes the mark from etcd.
func (q *Quarantine) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	if _, err := q.Client.Delete(ctx, markPrefix+q.Self); err == nil {
		q.published, q.refused = false, ""
		q.Marks.ReadAgain()
	}
}

// startSingletons starts the podmasters that stopSingletons has stopped.
func (q *Quarantine) startSingletons(ctx context.Context) {
	for _, unit := range slices.Clone(q.state.Stopped) {
		started := changeUnit(ctx, q.Record, "start", unit, "this host is no longer quarantined", q.Manager.Start)
		if started {
			q.state.Stopped = slices.DeleteFunc(q.state.Stopped, func(u string) bool { return u == unit })
			_ = q.save()
		}
	}
}

// drainMarked drains the quarantined hosts' backends in this host's balancer, and undrains those of
// hosts that are no longer quarantined. While etcd cannot be read, nothing changes.
func (q *Quarantine) drainMarked(ctx context.Context, now time.Time) {
	if !q.Marks.Due(now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	marks, err := q.Client.Get(ctx, markPrefix, clientv3.WithPrefix())
	if err != nil {
		q.Marks.ReadAgain()
		return
	}
	marked := map[string]bool{}
	for _, kv := range marks.Kvs {
		marked[strings.TrimPrefix(string(kv.Key), markPrefix)] = true
	}
	refresh, failed := now.Sub(q.drained) >= markRenew, false // somebody may have undrained it
	for name := range marked {
		if !slices.Contains(q.state.Drained, name) {
			q.state.Drained = append(q.state.Drained, name)
			_ = q.save() // save first: a balancer keeps a backend drained until it is undrained
		} else if !refresh {
			continue
		}
		failed = q.Balancer.Drain(ctx, name) != nil || failed
	}
	switch {
	case failed:
		q.drained = time.Time{} // try again in the next round
		q.Marks.ReadAgain()
	case refresh:
		q.drained = now
	}
	for _, name := range slices.Clone(q.state.Drained) {
		if marked[name] {
			continue
		}
		if err := q.Balancer.Undrain(ctx, name); err != nil && !errors.Is(err, lb.ErrNoBackend) {
			q.Marks.ReadAgain()
			continue
		}
		q.state.Drained = slices.DeleteFunc(q.state.Drained, func(n string) bool { return n == name })
		_ = q.save()
	}
}

func (q *Quarantine) record(action, reason string, err error) {
	q.Record(event.Event{Source: sourceWatchdog, Unit: "host", Action: action, Reason: reason, Result: event.ResultOf(err)})
}

// save writes the file. Most callers continue if that fails: at worst, the next agent does not
// start a unit or undrain a backend.
func (q *Quarantine) save() error {
	err := jsonfile.Compact.MkdirWrite(q.File, q.state)
	if err != nil {
		q.Record(event.Event{Source: sourceWatchdog, Unit: "host", Action: "save the quarantine's state", Result: err.Error()})
	}
	return err
}

// unlessRemoved returns no units if the cluster has removed this machine: then its etcd member
// fails as intended, which is no reason to quarantine or reboot the host.
func unlessRemoved(stateDir string, units []watchdog.TargetStatus) []watchdog.TargetStatus {
	if !slices.ContainsFunc(units, func(u watchdog.TargetStatus) bool { return u.Action.Kind != watchdog.None }) {
		return units
	}
	if in, err := etcddata.ReadIntent(stateDir); err == nil && in.State == etcddata.Removed {
		return nil
	}
	return units
}
