package etcdcluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// If not all others answered at a member's start, it stops when one of them says later that
// there is a new generation. After it has followed a leader for long enough, its writes count,
// and it continues.
func TestAMemberAsksAgain(t *testing.T) {
	for _, tt := range []struct {
		name   string
		led    bool
		others int
		after  time.Duration // when the master in the new generation answers
		ends   bool
	}{
		{"alone", false, 2, time.Minute, true},
		{"alone for long", false, 2, time.Hour, true},
		{"with a leader", true, 2, time.Minute, true},
		{"with a leader for long", true, 2, time.Hour, false},
		{"with a leader, and all others have answered", true, 1, time.Minute, false},
		{"alone, and all others have answered", false, 1, time.Minute, true},
		{"with a leader, and nobody else is to be heard", true, 0, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			reached := time.Now().Add(tt.after)
			old := etcddata.ReportedGeneration{Generation: etcddata.Generation{Number: 1, ClusterID: "a"}, By: "m2"}
			later := etcddata.ReportedGeneration{Generation: etcddata.Generation{Number: 2, ClusterID: "b", Cause: etcddata.Restoring, Ancestors: []string{"a"}}, By: "m3"}
			m := &Member{answered: map[string]bool{}, cfg: etcdconf.Config{
				Name: "m1", StateDir: t.TempDir(), Others: tt.others, Logger: logging.Discard(),
				Generations: func(context.Context) []etcddata.ReportedGeneration {
					if time.Now().Before(reached) {
						return []etcddata.ReportedGeneration{old}
					}
					return []etcddata.ReportedGeneration{old, later}
				},
			}}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			defer cancel()
			if err := m.guardGeneration(ctx, 0xa, func() bool { return tt.led }); errors.Is(err, ErrOvertaken) != tt.ends {
				t.Errorf("%s: %v, want an end: %v", tt.name, err, tt.ends)
			}
		})
	}
}

// One of three masters begins a new generation of the cluster. If the other two were running at
// that time, they keep their later writes. If they were off, they stop, even if they find each
// other first.
func TestTwoOfThreeBesideANewGeneration(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	in := must.Get(etcddata.ReadIntent(ms[0].Cfg.StateDir))(t)
	var began atomic.Pointer[time.Time] // nil: the master in the new generation does not answer
	others := ms[1:]
	for _, m := range others {
		m.Cfg.Others = 2
		m.Cfg.Generations = func(context.Context) []etcddata.ReportedGeneration {
			at := began.Load()
			if at == nil {
				return nil
			}
			return []etcddata.ReportedGeneration{{By: "m1", Generation: etcddata.Generation{Number: 2, ClusterID: "b", Began: *at, Cause: etcddata.Recovering, Ancestors: []string{in.ClusterID}}}}
		}
	}
	membertest.StopEach(ms[0])
	start := func() {
		for _, m := range others {
			m.Start()
		}
	}
	serve := func() {
		t.Helper()
		for _, m := range others {
			m.WaitSaid("READY=1")
		}
	}
	restart := func(at time.Time) {
		t.Helper()
		membertest.StopEach(others...)
		began.Store(&at) // only now, or a member might end by itself before it is stopped
		start()
	}

	membertest.MustPut(t, others[0], "k", "written meanwhile")
	restart(time.Now().Add(-time.Hour))
	serve()
	restart(time.Time{}) // without the time it would be unknown that they have newer writes
	for _, m := range others {
		membertest.WantErr(t, m.Wait(), ErrOvertaken)
	}

	began.Store(nil)
	start()
	serve()
	membertest.StopEach(others...)
	now := time.Now()
	start()
	serve()
	began.Store(&now)
	for _, m := range others {
		membertest.WantErr(t, m.Wait(), ErrOvertaken)
	}
}
