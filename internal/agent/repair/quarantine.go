package repair

import (
	"cmp"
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

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
)

const (
	// markPrefix has a key for each host that has given itself up. Only the host itself writes it,
	// to etcd and not by gossip. It disappears with the host's lease when the host dies; after
	// that the balancers' probes are enough.
	markPrefix = "/hactl/watchdog/marks/"
	// rebootKey exists for rebootQuiet after a host has gone down for a reboot.
	rebootKey = "/hactl/watchdog/reboot"
)

const (
	markEvery   = time.Second
	markTTL     = 30 * time.Second
	markRenew   = 10 * time.Second
	markTimeout = 2 * time.Second // for one request to etcd
	// markConfirm is how long a host must go on failing once the cluster has room for its mark.
	// Room comes when a quorum returns or another mark goes, which is when hosts recover.
	markConfirm = 10 * time.Second
	// rebootAfter is how long a host must have been marked before it may reboot.
	rebootAfter = 5 * time.Minute
	// rebootQuiet is how long no other host may reboot after that.
	rebootQuiet = 10 * time.Minute
	// rebootAgain is the minimum time between two reboots of one host: if one did not help, the
	// next will not either.
	rebootAgain = 24 * time.Hour
)

// drainer is what a marker needs of this host's balancer.
type drainer interface {
	Drain(ctx context.Context, backend string) error
	Undrain(ctx context.Context, backend string) error
}

// marker marks this host if it cannot be repaired, and reacts to other hosts' marks: their API
// servers are drained. Singletons leave this host while it is marked.
type marker struct {
	client     *clientv3.Client
	self       string
	masters    func() int // how many there are now
	singletons []string
	file       string // stores what must survive the agent
	policy     watchdog.MarkPolicy
	units      func() []watchdog.TargetStatus
	manager    units.Manager
	balancer   drainer
	events     *event.Recorder
	// reboot is called for a host that has been beyond repair for rebootAfter; nil: never. It
	// returns an error if the reboot is not permitted.
	reboot      func(ctx context.Context) error
	rebootAfter time.Duration // default rebootAfter

	outsider    *outsider // nil: there is none
	marks       *news     // of all hosts' marks; nil: they are read in every round
	state       markState
	marked      atomic.Pointer[watchdog.Mark] // for the status; nil while etcd does not have it
	drained     time.Time                     // when the balancer last got all marks
	publishedAt time.Time                     // when the mark was last written to etcd
	published   bool                          // etcd has the mark
	roomSince   time.Time                     // since when the cluster has had room for the mark; zero: it has none
	refused     string                        // why the mark was not written
}

// markState is the content of the marker's file.
type markState struct {
	Mark     watchdog.Mark `json:"mark"`
	Stopped  []string      `json:"stopped,omitempty"` // podmasters that the marker stopped
	Drained  []string      `json:"drained,omitempty"` // backends that the marker drained
	Rebooted time.Time     `json:"rebooted,omitzero"` // when the host was last rebooted
}

// run updates this host's mark, and reacts to the others', until ctx ends.
func (m *marker) run(ctx context.Context) error {
	if b, err := os.ReadFile(m.file); err == nil {
		_ = json.Unmarshal(b, &m.state) // treat a damaged file as empty
	}
	for {
		m.step(ctx, time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-beat.After(markEvery):
		}
	}
}

func (m *marker) step(ctx context.Context, now time.Time) {
	if m.outsider != nil && m.outsider.step(ctx, now) {
		return // a machine that is not a master of the cluster must not take part
	}
	before := m.state.Mark
	m.state.Mark = before.Next(m.policy, map[string]bool{master.Etcd: true, master.APIServer: true}, m.units(), now)
	mark := m.state.Mark
	if mark.On != before.On {
		m.record("mark", "unmark", m.state.Mark.On, m.state.Mark.Reason+before.Reason, nil)
		_ = m.save()
	}
	confirmed := m.confirm(ctx, now)
	switch {
	case mark.On && (m.published || confirmed):
		m.publish(ctx, now)
	case !mark.On && (m.published || len(m.state.Stopped) > 0):
		m.withdraw(ctx)
	}
	if mark.On && m.published {
		m.marked.Store(&mark)
	} else {
		m.marked.Store(nil)
	}
	m.drainMarked(ctx, now)
	if m.published && m.reboot != nil && m.state.mayReboot(cmp.Or(m.rebootAfter, rebootAfter), now) {
		m.tryReboot(ctx, now)
	}
}

// mayReboot reports whether the host has been beyond repair for long enough. A host that has
// recovered may still be marked in etcd, if etcd could not be updated.
func (s markState) mayReboot(after time.Duration, now time.Time) bool {
	return s.Mark.On && !s.Mark.Since.IsZero() && now.Sub(s.Mark.Since) >= after && now.Sub(s.Rebooted) >= rebootAgain
}

// confirm reports whether an ill host that has no mark in etcd has gone on failing for markConfirm
// while it could have had one.
func (m *marker) confirm(ctx context.Context, now time.Time) bool {
	if m.published || m.state.Mark.IllSince.IsZero() {
		m.roomSince = time.Time{}
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if _, err := m.room(ctx); err != nil {
		m.roomSince = time.Time{}
		m.refuse(err)
		return false
	}
	if m.roomSince.IsZero() {
		m.roomSince = now
	}
	return m.state.Mark.FailedAt.Sub(m.roomSince) >= markConfirm
}

// refuse records, once, why the mark is not in etcd.
func (m *marker) refuse(err error) {
	if m.state.Mark.On && !m.published && err.Error() != m.refused {
		m.refused = err.Error()
		m.record("hold", "", true, m.state.Mark.Reason, err)
	}
}

// publish writes the mark to etcd, unless too many masters are marked, and makes the singletons
// leave.
func (m *marker) publish(ctx context.Context, now time.Time) {
	if !m.published || now.Sub(m.publishedAt) >= markRenew {
		err := m.put(ctx)
		if err != nil {
			m.refuse(err)
			m.published = m.published && now.Sub(m.publishedAt) < markTTL
			return
		}
		if !m.published {
			m.record("drain", "", true, m.state.Mark.Reason, nil)
		}
		m.published, m.publishedAt, m.refused = true, now, ""
	}
	m.stopSingletons(ctx)
}

// errTooMany is the reason for which a mark is not published.
var errTooMany = errors.New("too many masters are marked already: some must serve")

// room returns an error if this host's mark would leave fewer than a majority without one, and
// else the revision at which it counted.
func (m *marker) room(ctx context.Context) (revision int64, err error) {
	marks, err := m.client.Get(ctx, markPrefix, clientv3.WithPrefix())
	if err != nil {
		return 0, fmt.Errorf("mark this host: %w", err)
	}
	others := 0
	for _, kv := range marks.Kvs {
		if string(kv.Key) != markPrefix+m.self {
			others++
		}
	}
	if others >= (m.masters()-1)/2 {
		return 0, errTooMany
	}
	return marks.Header.Revision, nil
}

// put writes the mark if there is room for it.
func (m *marker) put(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	counted, err := m.room(ctx)
	if err != nil {
		return err
	}
	lease, err := m.client.Grant(ctx, int64(markTTL.Seconds()))
	if err != nil {
		return fmt.Errorf("mark this host: %w", err)
	}
	// Fail if another host has marked itself since we counted.
	resp, err := m.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(markPrefix).WithPrefix(), "<", counted+1)).
		Then(clientv3.OpPut(markPrefix+m.self, m.state.Mark.Reason, clientv3.WithLease(lease.ID))).Commit()
	if err != nil {
		return fmt.Errorf("mark this host: %w", err)
	}
	if !resp.Succeeded {
		return fmt.Errorf("mark this host: another one did so at the same time")
	}
	return nil
}

// stopSingletons stops those podmasters of this host for which another master is waiting.
func (m *marker) stopSingletons(ctx context.Context) {
	for _, name := range m.singletons {
		unit := master.Podmaster + name
		if slices.Contains(m.state.Stopped, unit) || !m.running(ctx, unit) || !m.awaited(ctx, name) {
			continue
		}
		m.state.Stopped = append(m.state.Stopped, unit)
		_ = m.save() // save first, so that they are started again whatever happens
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		err := m.manager.Stop(ctx, unit)
		cancel()
		m.events.Record(event.Event{Source: sourceWatchdog, Unit: unit, Action: "stop", Reason: "this host is marked", Result: result(err)})
	}
}

func (m *marker) running(ctx context.Context, unit string) bool {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	states, err := m.manager.Units(ctx)
	return err == nil && slices.ContainsFunc(states, func(s units.State) bool { return s.Name == unit && s.MainPID != 0 })
}

// awaited reports whether another master would take the singleton.
func (m *marker) awaited(ctx context.Context, name string) bool {
	prefix, err := etcdlock.Prefix(name)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	resp, err := m.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return false
	}
	infos := etcdlock.Parse(resp.Kvs)
	if len(infos) == 0 {
		return false
	}
	return infos[0].Holder != "" && infos[0].Holder != m.self ||
		slices.ContainsFunc(infos[0].Waiting, func(c etcdlock.Candidate) bool { return c.Name != m.self })
}

// withdraw removes the mark, and starts the stopped podmasters again.
func (m *marker) withdraw(ctx context.Context) {
	asked, cancel := context.WithTimeout(ctx, markTimeout)
	_, err := m.client.Delete(asked, markPrefix+m.self)
	cancel()
	if err == nil {
		m.published, m.refused = false, ""
	}
	for _, unit := range slices.Clone(m.state.Stopped) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		err := m.manager.Start(ctx, unit)
		cancel()
		m.events.Record(event.Event{Source: sourceWatchdog, Unit: unit, Action: "start", Reason: "this host is no longer marked", Result: result(err)})
		if err == nil {
			m.state.Stopped = slices.DeleteFunc(m.state.Stopped, func(u string) bool { return u == unit })
			_ = m.save()
		}
	}
}

// drainMarked drains the marked hosts' backends in this host's balancer, and undrains those of
// hosts that are no longer marked. While etcd cannot be read, nothing changes.
func (m *marker) drainMarked(ctx context.Context, now time.Time) {
	if !m.marks.due(now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	marks, err := m.client.Get(ctx, markPrefix, clientv3.WithPrefix())
	if err != nil {
		m.marks.readAgain()
		return
	}
	marked := map[string]bool{}
	for _, kv := range marks.Kvs {
		marked[strings.TrimPrefix(string(kv.Key), markPrefix)] = true
	}
	refresh, failed := now.Sub(m.drained) >= markRenew, false // somebody may have undrained it
	for name := range marked {
		if !slices.Contains(m.state.Drained, name) {
			m.state.Drained = append(m.state.Drained, name)
			_ = m.save() // save first: a balancer keeps a backend drained until it is undrained
		} else if !refresh {
			continue
		}
		failed = m.balancer.Drain(ctx, name) != nil || failed
	}
	switch {
	case failed:
		m.drained = time.Time{} // try again in the next round
		m.marks.readAgain()
	case refresh:
		m.drained = now
	}
	for _, name := range slices.Clone(m.state.Drained) {
		if marked[name] {
			continue
		}
		if err := m.balancer.Undrain(ctx, name); err != nil && !errors.Is(err, lb.ErrNoBackend) {
			m.marks.readAgain()
			continue
		}
		m.state.Drained = slices.DeleteFunc(m.state.Drained, func(n string) bool { return n == name })
		_ = m.save()
	}
}

// tryReboot reboots the host if no other host does and the others can do without it.
func (m *marker) tryReboot(ctx context.Context, now time.Time) {
	before := m.state.Rebooted
	m.state.Rebooted = now
	if err := m.save(); err != nil { // otherwise it might reboot again and again
		m.state.Rebooted = before
		return
	}
	err := m.reboot(ctx)
	if err != nil {
		// Try again in a minute, not in a second.
		m.state.Rebooted = now.Add(time.Minute - rebootAgain)
		_ = m.save()
	}
	m.record("reboot", "", true, m.state.Mark.Reason, err)
}

func (m *marker) record(on, off string, is bool, reason string, err error) {
	e := event.Event{Source: sourceWatchdog, Unit: "host", Action: on, Reason: reason, Result: result(err)}
	if !is {
		e.Action = off
	}
	m.events.Record(e)
}

func result(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}

// save writes the file. Most callers continue if that fails: at worst, the next agent does not
// start a unit or undrain a backend.
func (m *marker) save() error {
	b, err := json.Marshal(m.state)
	if err == nil {
		err = atomicfile.MkdirWrite(m.file, b, 0o600, 0o700)
	}
	if err != nil {
		m.events.Record(event.Event{Source: sourceWatchdog, Unit: "host", Action: "keep the mark's state", Result: err.Error()})
	}
	return err
}
