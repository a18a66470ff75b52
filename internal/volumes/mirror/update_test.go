package mirror

import (
	"context"
	"errors"
	"math"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/test/must"
)

// withoutReflinks returns a mirror that calls during while it writes its first file.
func withoutReflinks(t *testing.T, during func(source string)) Mirror {
	t.Setenv("TMPDIR", "/dev/shm")
	m := newMirror(t)
	m.Room = func() int64 { during(m.Source); return math.MaxInt64 }
	return m
}

func TestHolesAreNotRead(t *testing.T) { skipsHoles(t, newMirror(t)) }

func skipsHoles(t *testing.T, m Mirror) {
	u := must.Get(m.Open())(t)
	sh(t, m.Source, "truncate -s 1G db; echo 1 | dd status=none conv=notrunc of=db bs=1M seek=100")
	must.Do(t, u.CatchUp(t.Context()))
	sh(t, m.Source, "fallocate -p -o 100M -l 1M db; echo 2 | dd status=none conv=notrunc of=db bs=1M seek=200")
	must.Do(t, errors.Join(u.Finish(t.Context()), u.Close()))
	sh(t, m.Source, "for at in 100M 200M; do cmp -i $at -n 1M db "+m.Dir+"/data/db; done; rm db")
	if u.Read > 5*chunk {
		t.Errorf("it has read %d bytes", u.Read)
	}
}

// The copy of db takes a minute of the bubble's time, and nothing else takes any.
func TestTheEstimateCountsWhatIsStillBeingWritten(t *testing.T) {
	for script, want := range map[string]time.Duration{
		"true":                             0,
		"echo 2 >new; mv new d/db":         time.Minute,
		"head -c 1024000 /dev/zero >d/new": 1124 * time.Microsecond,
	} {
		synctest.Test(t, func(t *testing.T) {
			m := withoutReflinks(t, func(source string) {
				time.Sleep(time.Minute)
				sh(t, source, script)
			})
			sh(t, m.Source, "mkdir d; echo 1 >d/db")
			u := must.Get(m.Open())(t)
			if err := u.CatchUp(t.Context()); err != nil || u.Estimate() != want {
				t.Errorf("with %q: %v, want %v: %v", script, u.Estimate(), want, err)
			}
		})
	}
}

func TestAHangingDiskHoldsUpNoCaller(t *testing.T) {
	for _, pass := range []func(*Update, context.Context) error{(*Update).CatchUp, (*Update).Finish} {
		ctx, cancel := context.WithCancel(t.Context())
		disk := make(chan struct{})
		m := withoutReflinks(t, func(string) { cancel(); <-disk })
		sh(t, m.Source, "yes | head -c 1M >db")
		u := must.Get(m.Open())(t)
		for range 2 { // the second pass finds the first in its way
			if err := pass(u, ctx); !errors.Is(err, context.Canceled) || u.Still() {
				t.Errorf("%v; still: %v", err, u.Still())
			}
		}
		close(disk)
		must.Do(t, u.Close())
		if first := must.Get(os.ReadFile(m.Dir + "/data/db"))(t); first[0] == 0 || first[chunk] != 0 {
			t.Error("the pass has not ended with the chunk that it was writing")
		}
		matches(t, m)
	}
}
