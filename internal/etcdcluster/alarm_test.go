package etcdcluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/testwait"
	"github.com/hactl/hactl/internal/etcdcluster/etcdtest"
)

func waitAlarms(t *testing.T, admin *Admin, want ...Alarm) {
	t.Helper()
	testwait.For(t, "the alarms", patience, func() error {
		ms, err := admin.Members(within(t))
		if got := Alarms(ms); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("they are %v, want %v", got, want)
		}
		return err
	})
}

func TestAlarmsThatNameNoMember(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 1)
	startAll(ms)
	admin := adminOf(ms)
	for _, kind := range []etcdserverpb.AlarmType{etcdserverpb.AlarmType_NOSPACE, etcdserverpb.AlarmType_CORRUPT} {
		for _, id := range []uint64{0, 0xdead} {
			etcdtest.Raise(t, ms[0].client(), kind, id)
			waitAlarms(t, admin, Alarm{ID: idString(id), Kind: kind.String()})
			if err := admin.Defrag(within(t), func(Defragmented) {}); !errors.Is(err, ErrRefused) {
				t.Errorf("a defragmentation during %s of %x: %v", kind, id, err)
			}
			if err := admin.Disarm(within(t)); err != nil {
				t.Fatal(err)
			}
			if _, err := ms[0].client().Put(within(t), "k", "v"); err != nil {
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
		found      comparison
		raise, end []Alarm
	}{
		"it names the right one":        {map[uint64][]string{3: {Corrupt}}, comparison{two, all[2:], true, true}, nil, nil},
		"it names the wrong one":        {map[uint64][]string{2: {Corrupt}}, comparison{two, all[2:], true, true}, []Alarm{m3}, []Alarm{m2}},
		"it names nobody":               {map[uint64][]string{0: {Corrupt}}, comparison{two, all[2:], true, true}, []Alarm{m3}, []Alarm{nobody}},
		"all have the same":             {map[uint64][]string{0: {Corrupt, NoSpace}}, comparison{all, nil, false, true}, nil, []Alarm{nobody}},
		"the one that it names is down": {map[uint64][]string{3: {Corrupt}}, comparison{two, nil, false, true}, nil, nil},
		"one serves, and was not read":  {map[uint64][]string{0: {Corrupt}}, comparison{two, nil, false, false}, nil, nil},
		"it has ended meanwhile":        {nil, comparison{two, all[2:], true, true}, nil, nil},
	} {
		var ms []MemberStatus
		for _, id := range all {
			ms = append(ms, MemberStatus{ID: id, IDText: idString(id), Name: fmt.Sprint("m", id), Reachable: true, Alarms: c.alarms[id]})
		}
		if raise, end := settle(withClusterAlarms(ms, c.alarms), c.found); !slices.Equal(raise, c.raise) || !slices.Equal(end, c.end) {
			t.Errorf("%s: raises %v and ends %v, want %v and %v", name, raise, end, c.raise, c.end)
		}
	}
}
