package control

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/must"
)

const old, young = "v1.36.3", "v1.37.3"

func TestStatusSaysWhatIsEmulated(t *testing.T) {
	ended := time.Unix(1, 0)
	for name, c := range map[string]struct {
		r          upgrade.Record
		here, want string
		awaits     bool
	}{
		"no upgrade":                   {upgrade.Record{}, "", "", false},
		"another master has begun":     {upgrade.Record{Format: 3, Emulates: old}, "", old, false},
		"after the first step":         {upgrade.Record{Format: 1, Emulates: old, Ended: ended}, old, old, true},
		"hactl was upgraded since":     {upgrade.Record{Format: 2, Ended: ended}, old, old, true},
		"only this master is finished": {upgrade.Record{Format: 3, Emulates: old, Final: true}, "", old, true},
		"a restore has gone back":      {upgrade.Record{}, young, "", false},
		"all are":                      {upgrade.Record{Format: 1, Emulates: old, Final: true, Ended: ended}, "", "", false},
	} {
		cluster := config.DefaultV1()
		cluster.Kubernetes.Version, cluster.Kubernetes.Emulation = young, config.Emulating(c.here)
		if got := reportOf(cluster, c.r); got.EmulatedVersion != c.want || got.AwaitsFinalize != c.awaits {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestFinalizeContinuesOnlyAFinalization(t *testing.T) {
	ctx := t.Context()
	s := newSession(t)
	r := must.Get(upgrade.NewFinal(old, young, []string{"m1"}))(t)
	r.Paused = &upgrade.Pause{}
	for _, c := range []struct {
		final, dry, begun bool
		code              int
	}{{false, false, false, exitcode.Refused}, {true, true, false, exitcode.OK}, {true, false, true, exitcode.OK}} {
		r.Final, s.DryRun = c.final, c.dry
		must.Get(s.store.Change(ctx, func(now *upgrade.Record) error { *now = r; return nil }))(t)
		p, begun, err := s.beginFinal(ctx)
		now, readErr := s.current(ctx)
		if readErr != nil || exitcode.Of(err) != c.code || begun != c.begun || (now.Paused == nil) != c.begun || err == nil && len(p.Steps) != 2 {
			t.Errorf("%+v: %+v, %v, %v: %+v", c, p, err, readErr, now)
		}
	}
}

func TestARollbackTakesNewMastersAndNoOtherRecord(t *testing.T) {
	s := &session{cluster: &config.Cluster{Masters: []config.Master{{Name: "m1"}, {Name: "new"}}}}
	checked := upgrade.Record{Format: 1, From: old, To: young, Emulates: old, Began: time.Unix(1, 0), Ended: time.Unix(2, 0)}
	checked.Include("m1")
	final := upgrade.Record{Format: 3, From: old, To: young, Emulates: old, Final: true, Began: time.Unix(3, 0)}
	if err := s.replaceWithRollback(&final, checked, nil); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a finalization that began after the check: %v", err)
	}
	r := checked
	if err := s.replaceWithRollback(&r, checked, nil); err != nil || len(r.Steps()) != 6 {
		t.Errorf("%v, %+v", err, r.Steps())
	}
}
