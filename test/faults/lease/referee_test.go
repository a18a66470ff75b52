//go:build faults || lab

package lease

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/history/linear"
	"github.com/hactl/hactl/test/history/terms"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// referee sees what the candidates do, whether they are processes or hosts of the lab.
type referee struct {
	t      *testing.T // of the current fault
	root   *testing.T // of all faults
	client *etcdlock.Client
	sink   *sink
	lock   *lockHistory
	logs   map[string]string // what each candidate's work writes, by its name
	rng    *rand.Rand
}

func newReferee(t *testing.T) referee {
	t.Helper()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	return referee{t: t, root: t, lock: &lockHistory{files: map[string]*linear.Tail{}}, logs: map[string]string{}, rng: rand.New(rand.NewPCG(seed, 1))}
}

func (w *referee) info() (etcdlock.Info, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return etcdlock.Get(ctx, w.client, key, false)
}

// holderName waits until a candidate has the lock and its work has written during that term.
func (w *referee) holderName() (name string) {
	w.t.Helper()
	testwait.For(w.t, "a working holder", 60*time.Second, func() error {
		info, err := w.info()
		if err != nil {
			return err
		}
		name = info.Holder
		if w.logs[name] == "" {
			return fmt.Errorf("holder %q", name)
		}
		recs := terms.Read(w.logs[name])
		if len(recs) == 0 || recs[len(recs)-1].Token != info.Token {
			return fmt.Errorf("%s holds with token %d, and its work has not written", name, info.Token)
		}
		if age := (lease.Boottime{}).Now() - recs[len(recs)-1].At; age > 200*time.Millisecond {
			return fmt.Errorf("the work of %s last wrote %v ago", name, age)
		}
		return nil
	})
	return name
}

// terms returns the terms in all hosts' logs.
func (w *referee) terms() []terms.Term {
	w.t.Helper()
	all, faults := terms.Of(w.logs)
	for _, f := range faults {
		w.t.Error(f)
	}
	return all
}

// awaitQuickTerm waits until the holder's term is a quick one, for which etcd must have been fast for a while.
func (w *referee) awaitQuickTerm() {
	w.t.Helper()
	lock := must.Get(w.client.Lock(key))(w.t)
	testwait.Until(w.t, "a quick term", 2*time.Minute, func() bool {
		rec, err := lock.Read(w.t.Context())
		return err == nil && rec.ValidFor > 0
	})
}

// phase waits for a random part of the renewal interval, so that faults happen at any moment.
func (w *referee) phase() { w.wait(time.Duration(w.rng.Int64N(int64(800 * time.Millisecond)))) }

// wait lets the fault last.
func (w *referee) wait(d time.Duration) { <-time.After(d) }

// gap returns the longest time since start during which nobody wrote.
func (w *referee) gap(start time.Duration) time.Duration {
	return terms.LongestGap(w.logs, start)
}

// forget empties the logs and the sink, so that the lines of one fault are not checked again. What
// is written at that moment, a few milliseconds, is never checked.
func (w *referee) forget() {
	for _, log := range w.logs {
		_ = os.Truncate(log, 0)
	}
	w.sink.forget()
}
