package etcdadmin

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/etcdcluster/internal/tally"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func waitAlarms(t *testing.T, admin *Admin, want ...Alarm) {
	t.Helper()
	testwait.For(t, "the alarms", membertest.Patience, func() error {
		ms, err := admin.Members(membertest.Within(t))
		if got := Alarms(ms); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("they are %v, want %v", got, want)
		}
		return err
	})
}

func TestAlarmsThatNameNoMember(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 1)
	membertest.StartAll(ms)
	admin := adminOf(ms)
	for _, kind := range []etcdserverpb.AlarmType{etcdserverpb.AlarmType_NOSPACE, etcdserverpb.AlarmType_CORRUPT} {
		for _, id := range []uint64{0, 0xdead} {
			etcdtest.Raise(t, ms[0].Client(), kind, id)
			waitAlarms(t, admin, Alarm{ID: wire.ID(id), Kind: kind.String()})
			if err := admin.Defrag(membertest.Within(t), func(Defragmented) {}); !errors.Is(err, ErrRefused) {
				t.Errorf("a defragmentation during %s of %x: %v", kind, id, err)
			}
			must.Do(t, admin.Disarm(membertest.Within(t)))
			if _, err := ms[0].Client().Put(membertest.Within(t), "k", "v"); err != nil {
				t.Fatalf("after %s of %x: %v", kind, id, err)
			}
		}
	}
}

func TestAnAlarmThatHasEndedIsNotShown(t *testing.T) {
	got := alarmsOf([]answer{
		{st: &etcdserverpb.StatusResponse{RaftAppliedIndex: 5, Errors: []string{"memberID:1 alarm:CORRUPT"}}}, // cut off
		{st: &etcdserverpb.StatusResponse{RaftAppliedIndex: 9, Errors: []string{"alarm:NOSPACE"}}},
	})
	if len(got) != 1 || !slices.Equal(got[0], []string{NoSpace}) {
		t.Errorf("got %v", got)
	}
}

func TestSettle(t *testing.T) {
	nobody, m2, m3 := Alarm{ID: "0", Kind: Corrupt}, Alarm{"m2", "2", Corrupt}, Alarm{"m3", "3", Corrupt}
	all, two := []uint64{1, 2, 3}, []uint64{1, 2}
	for name, c := range map[string]struct {
		alarms     map[uint64][]string
		found      tally.Comparison
		raise, end []Alarm
	}{
		"it names the right one":        {map[uint64][]string{3: {Corrupt}}, tally.Comparison{Majority: two, Damaged: all[2:], Differ: true, Complete: true}, nil, nil},
		"it names the wrong one":        {map[uint64][]string{2: {Corrupt}}, tally.Comparison{Majority: two, Damaged: all[2:], Differ: true, Complete: true}, []Alarm{m3}, []Alarm{m2}},
		"it names nobody":               {map[uint64][]string{0: {Corrupt}}, tally.Comparison{Majority: two, Damaged: all[2:], Differ: true, Complete: true}, []Alarm{m3}, []Alarm{nobody}},
		"all have the same":             {map[uint64][]string{0: {Corrupt, NoSpace}}, tally.Comparison{Majority: all, Damaged: nil, Differ: false, Complete: true}, nil, []Alarm{nobody}},
		"the one that it names is down": {map[uint64][]string{3: {Corrupt}}, tally.Comparison{Majority: two, Damaged: nil, Differ: false, Complete: true}, nil, nil},
		"one serves, and was not read":  {map[uint64][]string{0: {Corrupt}}, tally.Comparison{Majority: two, Damaged: nil, Differ: false, Complete: false}, nil, nil},
		"it has ended meanwhile":        {nil, tally.Comparison{Majority: two, Damaged: all[2:], Differ: true, Complete: true}, nil, nil},
	} {
		var ms []MemberStatus
		for _, id := range all {
			ms = append(ms, MemberStatus{ID: id, IDText: wire.ID(id), Name: fmt.Sprint("m", id), Reachable: true, Alarms: c.alarms[id]})
		}
		if raise, end := settle(withClusterAlarms(ms, c.alarms), c.found); !slices.Equal(raise, c.raise) || !slices.Equal(end, c.end) {
			t.Errorf("%s: raises %v and ends %v, want %v and %v", name, raise, end, c.raise, c.end)
		}
	}
}
