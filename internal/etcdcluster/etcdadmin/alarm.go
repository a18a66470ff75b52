package etcdadmin

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/etcdcluster/internal/tally"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// The kinds of alarms.
const (
	NoSpace = "NOSPACE" // every member refuses writes
	Corrupt = "CORRUPT" // every member refuses nearly all requests
)

// Alarm is an alarm of the cluster. It applies to all members, whichever it names, and lasts after
// that one was removed.
type Alarm struct {
	Member string `json:"member"` // the name of the member; empty: it names none of the present ones
	ID     string `json:"id"`     // the member's ID; "0": etcd could not tell which member is the cause
	Kind   string `json:"alarm"`
}

// Cause returns whom the alarm names, for people.
func (a Alarm) Cause() string {
	switch {
	case a.Member != "":
		return a.Member
	case a.ID == wire.ID(0):
		return "an unknown member"
	}
	return "former member " + a.ID
}

// Alarms returns all alarms of the cluster with the members ms.
func Alarms(ms []MemberStatus) []Alarm {
	var all []Alarm
	for _, m := range WithoutUnlisted(ms) {
		for _, kind := range m.Alarms {
			all = append(all, Alarm{nameOf(m), m.IDText, kind})
		}
	}
	for _, m := range ms {
		for _, a := range m.ClusterAlarms {
			if !slices.Contains(all, a) {
				all = append(all, a)
			}
		}
	}
	return all
}

// HasAlarm reports whether the cluster with the members ms has an alarm of this kind.
func HasAlarm(ms []MemberStatus, kind string) bool {
	return slices.ContainsFunc(Alarms(ms), func(a Alarm) bool { return a.Kind == kind })
}

// alarmText matches an alarm in a member's status. It may be that of any member; the ID 0 is left out.
var alarmText = regexp.MustCompile(`^\s*(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)`)

// alarmsOf returns the kinds of alarms by the ID that they name. Only the most advanced members count,
// because one that is cut off keeps alarms that have ended.
func alarmsOf(answers []answer) map[uint64][]string {
	var applied uint64
	for _, a := range answers {
		applied = max(applied, a.st.GetRaftAppliedIndex())
	}
	alarms := map[uint64][]string{}
	for _, a := range answers {
		for _, text := range a.st.GetErrors() {
			f := alarmText.FindStringSubmatch(text)
			if f == nil || a.st.GetRaftAppliedIndex() < applied {
				continue
			}
			if id, err := strconv.ParseUint(cmp.Or(f[1], "0"), 10, 64); err == nil && !slices.Contains(alarms[id], f[2]) {
				alarms[id] = append(alarms[id], f[2])
				slices.Sort(alarms[id])
			}
		}
	}
	return alarms
}

// withClusterAlarms gives every member that answers the alarms that name none of the members.
func withClusterAlarms(ms []MemberStatus, alarms map[uint64][]string) []MemberStatus {
	var rest []Alarm
	for id, kinds := range alarms {
		if id != 0 && slices.ContainsFunc(ms, func(m MemberStatus) bool { return m.ID == id && !m.Unlisted }) {
			continue
		}
		for _, kind := range kinds {
			rest = append(rest, Alarm{ID: wire.ID(id), Kind: kind})
		}
	}
	slices.SortFunc(rest, func(a, b Alarm) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Kind, b.Kind)) })
	for i, m := range ms {
		if m.Reachable && !m.Unlisted {
			ms[i].ClusterAlarms = rest
		}
	}
	return ms
}

// ReconcileCorruptAlarm makes the alarm CORRUPT name exactly the members that differ from a majority, and so
// ends it if none does. etcd raises it for no member if it finds no majority, keeps it for a member
// that was removed, and its daily check, which older releases use, blames whoever differs from the
// leader. ReconcileCorruptAlarm returns the alarms that it raised and ended, or a *RefusedError if no majority
// has the same data. Without the alarm it does nothing.
func (a *Admin) ReconcileCorruptAlarm(ctx context.Context) (raised, ended []Alarm, err error) {
	ms, err := a.Members(ctx)
	if err != nil || !HasAlarm(ms, Corrupt) {
		return nil, nil, err
	}
	c := a.compare(ctx, ms)
	if len(c.Majority) == 0 {
		return nil, nil, stepOn("disarm", "the cluster").refuse("start the members that are down; if that is impossible, see docs/self-healing.md, Damaged data",
			"no majority of the voters has the same data, so nobody can tell which is damaged")
	}
	if ms, err = a.Members(ctx); err != nil { // the comparison took time
		return nil, nil, err
	}
	raised, ended = settle(ms, c)
	if err := a.setAlarms(ctx, ms, etcdserverpb.AlarmRequest_ACTIVATE, raised); err != nil { // first, so that there is no gap
		return nil, nil, err
	}
	if err := a.setAlarms(ctx, ms, etcdserverpb.AlarmRequest_DEACTIVATE, ended); err != nil {
		return raised, nil, err
	}
	return raised, ended, nil
}

// settle returns which alarms CORRUPT to raise and to end after a comparison that found a majority.
// The alarm of a member that is down stays.
func settle(ms []MemberStatus, c tally.Comparison) (raise, end []Alarm) {
	if !HasAlarm(ms, Corrupt) {
		return nil, nil
	}
	for _, m := range WithoutUnlisted(ms) {
		if slices.Contains(c.Damaged, m.ID) && !m.isCorrupt() {
			raise = append(raise, Alarm{nameOf(m), m.IDText, Corrupt})
		}
	}
	if !c.Complete {
		return raise, nil // a member that serves may be the damaged one
	}
	for _, alarm := range Alarms(ms) {
		intact := slices.ContainsFunc(c.Majority, func(id uint64) bool { return wire.ID(id) == alarm.ID })
		if groundless := alarm.Member == "" || intact; alarm.Kind == Corrupt && groundless {
			end = append(end, alarm)
		}
	}
	return raise, end
}

// setAlarms raises or ends alarms, through the leader of ms.
func (a *Admin) setAlarms(ctx context.Context, ms []MemberStatus, action etcdserverpb.AlarmRequest_AlarmAction, alarms []Alarm) error {
	set := func(alarm Alarm) error {
		lead, err := leader(ms)
		if err != nil {
			return err
		}
		id, err := strconv.ParseUint(alarm.ID, 16, 64)
		if err != nil {
			return err
		}
		kind := etcdserverpb.AlarmType(etcdserverpb.AlarmType_value[alarm.Kind])
		return a.call(ctx, lead, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := etcdserverpb.NewMaintenanceClient(conn).Alarm(ctx, &etcdserverpb.AlarmRequest{Action: action, MemberID: id, Alarm: kind})
			return err
		})
	}
	for _, alarm := range alarms {
		if err := set(alarm); err != nil {
			return fmt.Errorf("change the alarm %s of %s: %w", alarm.Kind, alarm.Cause(), plainError(err))
		}
	}
	return nil
}
