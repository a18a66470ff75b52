package etcdadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/base/sleep"
)

// defragTimeout is how long the defragmentation of a member may take: enough for 8 GiB on a
// slow disk.
const defragTimeout = 10 * time.Minute

// busyPause is the time between two attempts to defragment a member that is busy.
const busyPause = time.Second

// busyError is a member's refusal of a defragmentation during a snapshot, or during another defragmentation.
type busyError string

func (e busyError) Error() string { return string(e) }

// Defragmented is the result of a member's defragmentation.
type Defragmented struct {
	Member        string
	Before, After int64 // bytes of its database file
	Took          time.Duration
}

// DefragOrder returns the members in the order in which they may be defragmented. It returns a
// *RefusedError if there is an alarm, a learner, or a member that does not answer. A member
// that is being defragmented does not answer, so all the others must be healthy.
func DefragOrder(ms []MemberStatus) ([]MemberStatus, error) {
	s := stepOn("defrag", "the cluster")
	ms = WithoutUnlisted(ms)
	if all := Alarms(ms); len(all) > 0 {
		safe := "hactl etcd alarm repair"
		if HasAlarm(ms, Corrupt) {
			safe = "hactl etcd alarm list"
		}
		return nil, s.refuse(safe, "there is the alarm %s of %s", all[0].Kind, all[0].Cause())
	}
	if i := slices.IndexFunc(ms, func(m MemberStatus) bool { return m.Role == Learner }); i >= 0 {
		return nil, s.refuse("promote or remove it first", "%s is a learner", nameOf(ms[i]))
	}
	if err := allHealthy(ms); err != nil {
		return nil, s.refuse("bring it back first", "%v", err)
	}
	return byGain(ms), nil
}

// byGain sorts the members by how much space they can free, with the leader at the end. So
// after an interruption, the next round begins with the members that the last one had not
// reached.
func byGain(ms []MemberStatus) []MemberStatus {
	return slices.SortedStableFunc(slices.Values(ms), func(x, y MemberStatus) int {
		if leads := x.Role == Leader; leads != (y.Role == Leader) {
			if leads {
				return 1
			}
			return -1
		}
		return cmp.Compare(y.DBSize-y.DBInUse, x.DBSize-x.DBInUse)
	})
}

func allHealthy(ms []MemberStatus) error {
	for _, m := range ms {
		switch {
		case !m.Reachable:
			return fmt.Errorf("%s does not respond: %s", nameOf(m), m.Error)
		case m.LeaderID == "":
			return fmt.Errorf("%s sees no leader", nameOf(m))
		}
	}
	return nil
}

func nameOf(m MemberStatus) string { return cmp.Or(m.Name, m.IDText, m.Endpoint) }

// Defrag returns the members' free space to their disks. It defragments the followers one by
// one, each only while all members are healthy, then moves the leadership and defragments the
// old leader. It waits for a member's snapshots and other defragmentations, and calls done after
// each member. It returns a *RefusedError as DefragOrder does.
func (a *Admin) Defrag(ctx context.Context, done func(Defragmented)) error {
	ms, err := a.PlanDefrag(ctx)
	if err != nil {
		return err
	}
	return a.defragAll(ctx, ms, done)
}

// defragAll defragments ms, regardless of alarms, each only while all of them are healthy.
func (a *Admin) defragAll(ctx context.Context, ms []MemberStatus, done func(Defragmented)) error {
	left, all := map[uint64]bool{}, map[uint64]bool{}
	for _, m := range ms {
		left[m.ID], all[m.ID] = true, true
	}
	for said := ""; len(left) > 0; {
		ms, err := a.waitHealthy(ctx, all)
		if err != nil {
			return fmt.Errorf("defragment: %w", err)
		}
		m, some := nextToDefrag(ms, left)
		if !some {
			return nil // the membership has changed
		}
		if _, voters := Voters(ms); m.Role == Leader && voters > 1 {
			if _, err := a.MoveLeader(ctx, ""); err != nil {
				return fmt.Errorf("defragment the leader: %w", err)
			}
			continue
		}
		d, err := a.DefragMember(ctx, m)
		if busy, is := errors.AsType[busyError](err); is {
			if err.Error() != said && a.cfg.Waiting != nil {
				a.cfg.Waiting(nameOf(m) + ": " + string(busy))
			}
			said = err.Error()
			if sleep.For(ctx, busyPause) {
				continue
			}
			return errors.Join(err, ctx.Err())
		}
		if err != nil {
			return err
		}
		delete(left, m.ID)
		done(d)
	}
	return nil
}

// nextToDefrag returns the next member of those whose IDs are in left, or false if these are no
// longer members.
func nextToDefrag(ms []MemberStatus, left map[uint64]bool) (MemberStatus, bool) {
	for _, m := range byGain(ms) {
		if left[m.ID] {
			return m, true
		}
	}
	return MemberStatus{}, false
}

// DefragMember defragments one member, whatever the state of the others.
func (a *Admin) DefragMember(ctx context.Context, m MemberStatus) (Defragmented, error) {
	d := Defragmented{Member: nameOf(m), Before: m.DBSize}
	began := time.Now()
	err := a.callFor(ctx, defragTimeout, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		c := etcdserverpb.NewMaintenanceClient(conn)
		if _, err := c.Defragment(ctx, &etcdserverpb.DefragmentRequest{}); err != nil {
			return err
		}
		st, err := c.Status(ctx, &etcdserverpb.StatusRequest{})
		d.After = st.GetDbSize()
		return err
	})
	d.Took = time.Since(began)
	if why, ours := strings.CutPrefix(status.Convert(err).Message(), "hactl: "); ours && status.Code(err) == codes.FailedPrecondition {
		why, _, _ = strings.Cut(why, ";")
		return d, fmt.Errorf("defragment %s: %w", d.Member, busyError(why))
	}
	if err != nil {
		return d, fmt.Errorf("defragment %s: %w", d.Member, plainError(err))
	}
	a.cfg.Logger.Info("etcd member defragmented", "member", d.Member, "before", d.Before, "after", d.After, "took", d.Took)
	return d, nil
}

// waitHealthy waits until all members in which answer and follow a leader, and returns them.
func (a *Admin) waitHealthy(ctx context.Context, which map[uint64]bool) ([]MemberStatus, error) {
	until := time.Now().Add(settleTime)
	for {
		ms, err := a.Members(ctx)
		ms = slices.DeleteFunc(WithoutUnlisted(ms), func(m MemberStatus) bool { return m.ID != 0 && !which[m.ID] })
		if err == nil {
			err = allHealthy(ms)
		}
		if err == nil {
			return ms, nil
		}
		if time.Now().After(until) || ctx.Err() != nil {
			return nil, errors.Join(ctx.Err(), err)
		}
		sleep.For(ctx, retryPause)
	}
}

// QuotaShare is how full a database may be, in percent, for its alarm to be disarmed. If it
// were fuller, the alarm would soon be raised again.
const QuotaShare = 90

// Disarm ends all alarms. It returns a *RefusedError if a member's database is still full or
// damaged.
func (a *Admin) Disarm(ctx context.Context) error {
	ms, err := a.settled(ctx)
	if err != nil {
		return err
	}
	if err := mayDisarm(ms); err != nil {
		return err
	}
	if _, err := leader(ms); err != nil { // the others may not know of all alarms
		return fmt.Errorf("disarm: %w", err)
	}
	return a.setAlarms(ctx, ms, etcdserverpb.AlarmRequest_DEACTIVATE, Alarms(ms))
}

// settled returns the members after ReconcileCorruptAlarm.
func (a *Admin) settled(ctx context.Context) ([]MemberStatus, error) {
	ms, err := a.Members(ctx)
	if err != nil || !HasAlarm(ms, Corrupt) {
		return ms, err
	}
	if _, _, err := a.ReconcileCorruptAlarm(ctx); err != nil {
		return nil, err
	}
	return a.Members(ctx)
}

func mayDisarm(ms []MemberStatus) error {
	for _, m := range WithoutUnlisted(ms) {
		s := stepOn("disarm", nameOf(m))
		if m.isCorrupt() {
			return s.refuse(fmt.Sprintf("hactl etcd member replace %s, on that machine", nameOf(m)), "its data differs from the others'")
		}
		// Whichever member raised the alarm, each one must have room.
		if m.Reachable && m.DBQuota > 0 && m.DBSize*100 >= m.DBQuota*QuotaShare {
			return s.refuse("hactl etcd alarm repair, and find what fills it; or a larger quota in the configuration",
				"its database has %d of %d bytes", m.DBSize, m.DBQuota)
		}
	}
	if HasAlarm(ms, Corrupt) {
		return stepOn("disarm", "the cluster").refuse("run the same command again; hactl etcd member list shows who is behind",
			"not all reachable members could be compared")
	}
	return nil
}

// RepairSpace ends the alarm NOSPACE: it compacts all history, defragments every healthy
// member, and disarms. It calls done after each member. It returns a *RefusedError if a member
// is damaged or still full afterwards, or if there is no quorum. A member that is down may be
// full when it returns, and raise the alarm again.
func (a *Admin) RepairSpace(ctx context.Context, done func(Defragmented)) error {
	ms, err := a.settled(ctx)
	if err != nil {
		return err
	}
	ms = WithoutUnlisted(ms)
	if HasAlarm(ms, Corrupt) {
		return mayDisarm(ms)
	}
	if ms, err = repairable(ms); err != nil {
		return err
	}
	revision, err := a.Compact(ctx)
	if err != nil {
		return err
	}
	for _, m := range ms { // a follower that still compacts would keep the rest of its history in the new file
		if err := a.compactOn(ctx, m, revision); err != nil {
			return err
		}
	}
	if err := a.defragAll(ctx, ms, done); err != nil {
		return err
	}
	return a.Disarm(ctx)
}

// repairable returns the healthy members, or a *RefusedError if they are no quorum.
func repairable(ms []MemberStatus) ([]MemberStatus, error) {
	if healthy, all := Voters(ms); !Quorum(ms) {
		return nil, stepOn("repair", "the cluster").refuse("bring members back until a quorum is there",
			"only %d of %d voters are healthy; a quorum is %d", healthy, all, majority.Of(all))
	}
	return slices.DeleteFunc(ms, func(m MemberStatus) bool { return !m.Healthy() }), nil
}

// Compact drops all history, and returns the revision before which there is none. Watches from
// older revisions must start again.
func (a *Admin) Compact(ctx context.Context) (int64, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return 0, err
	}
	lead, err := leader(ms)
	if err != nil {
		return 0, fmt.Errorf("compact: %w", err)
	}
	return lead.Revision, a.compactOn(ctx, lead, lead.Revision)
}

// compactOn makes all members compact, and returns when m has finished. etcd also waits if it
// has been asked before. A learner takes no such request.
func (a *Admin) compactOn(ctx context.Context, m MemberStatus, revision int64) error {
	if revision <= 1 || m.Role == Learner {
		return nil
	}
	err := a.callFor(ctx, defragTimeout, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := etcdserverpb.NewKVClient(conn).Compact(ctx, &etcdserverpb.CompactionRequest{Revision: revision, Physical: true})
		return err
	})
	if err != nil && !strings.Contains(err.Error(), "has been compacted") {
		return fmt.Errorf("compact %s at revision %d: %w", nameOf(m), revision, plainError(err))
	}
	return nil
}
