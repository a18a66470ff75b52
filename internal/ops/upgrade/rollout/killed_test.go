package rollout

import (
	"context"
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// death is the value with which a killed process panics.
type death struct{}

// mortal is a process that is killed at one of its steps. There is a step before and after each thing
// that it does.
type mortal struct {
	steps, last int
	each        func() // called at each step; nil: nothing
}

func (m *mortal) step() {
	if m.each != nil {
		m.each()
	}
	if m.steps++; m.steps == m.last {
		panic(death{})
	}
}

func (m *mortal) do(thing func() error) error {
	m.step()
	err := thing()
	m.step()
	return err
}

// run runs h, and reports whether it was killed.
func (m *mortal) run(ctx context.Context, h runner) (killed bool, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case death:
			killed = true
		default:
			panic(r)
		}
	}()
	return false, m.as(h).Run(ctx)
}

type records func(context.Context, func(*upgrade.Record) error) (upgrade.Record, error)

func (f records) Change(ctx context.Context, change func(*upgrade.Record) error) (upgrade.Record, error) {
	return f(ctx, change)
}

// as returns h with everything that it does divided into steps.
func (m *mortal) as(h runner) runner {
	was := h
	h.Store = records(func(ctx context.Context, change func(*upgrade.Record) error) (r upgrade.Record, err error) {
		err = m.do(func() error { r, err = was.Store.Change(ctx, change); return err })
		return r, err
	})
	h.Record = func(e event.Event) { _ = m.do(func() error { was.Record(e); return nil }) }
	switch w := h.Work.(type) {
	case *kubernetesWork:
		k := *w
		k.Fetch = func(ctx context.Context, version string, sums map[string]string) error {
			return m.do(func() error { return w.Fetch(ctx, version, sums) })
		}
		k.SetVersion = func(version string) error { return m.do(func() error { return w.SetVersion(version) }) }
		k.SetEmulation = func(e config.Emulation) error { return m.do(func() error { return w.SetEmulation(e) }) }
		k.Prepare = func(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
			return m.do(func() error { return w.Prepare(ctx, r, part) })
		}
		k.Restart = func(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
			return m.do(func() error { return w.Restart(ctx, r, part) })
		}
		h.Work = k
	case hactlWork:
		k := w
		k.Try = func(ctx context.Context, file string) error { return m.do(func() error { return w.Try(ctx, file) }) }
		k.Bootstrap = func(ctx context.Context, file string) error {
			return m.do(func() error { return w.Bootstrap(ctx, file) })
		}
		h.Work = k
	}
	return h
}

// A master that is killed at any step of its part continues when it is started again, with the same
// result.
func TestKilledAtEachStep(t *testing.T) {
	type begun struct {
		runner
		record *upgrade.Record
		runs   func() string // what the master runs, in words
	}
	kubernetes := func(t *testing.T, broken string) begun {
		m := newMachine(t)
		m.broken = broken
		h, store := m.host(record(t, old, young))
		h.Healthy = func(context.Context, upgrade.Record, upgrade.Part) error {
			if m.runs[upgrade.APIServer] == m.broken {
				return errors.New("m1 does not serve")
			}
			return nil
		}
		return begun{h, &store.Record, func() string {
			return m.runs[upgrade.APIServer] + " " + m.runs[upgrade.Controllers] + ", configured " + m.config
		}}
	}
	hactl := func(t *testing.T, broken string) begun {
		m, h := newHactlHost(t)
		m.broken = broken
		h.Healthy = func(context.Context, upgrade.Record, upgrade.Part) error {
			if m.runs == m.broken {
				return errors.New("m2's agent does not answer")
			}
			return nil
		}
		return begun{h, &m.Record, func() string { return m.runs }}
	}
	for _, c := range []struct {
		name   string
		begin  func(*testing.T, string) begun
		broken string // a version that does not work
		back   bool   // the upgrade is done, and then rolled back
		want   string
	}{
		{"Kubernetes up", kubernetes, "", false, young + " " + young + ", configured " + young},
		{"Kubernetes back", kubernetes, "", true, old + " " + old + ", configured " + old},
		{"a kube-apiserver that does not start", kubernetes, young, false, old + " " + old + ", configured " + old},
		{"hactl up", hactl, "", false, youngHactl},
		{"hactl back", hactl, "", true, oldHactl},
		{"a hactl that does not work", hactl, youngHactl, false, oldHactl},
	} {
		t.Run(c.name, func(t *testing.T) {
			killed := true
			last := 0
			for killed {
				last++
				b := c.begin(t, c.broken)
				if c.back {
					must.Do(t, b.Run(t.Context()))
					*b.record = undo(t, *b.record)
				}
				var err error
				if killed, err = (&mortal{last: last}).run(t.Context(), b.runner); killed {
					err = b.Run(t.Context())
				}
				f := b.record.Failed
				if err != nil || b.runs() != c.want || (f != nil) != (c.broken != "") || f != nil && !f.RolledBack || f == nil && b.record.UnderWay() {
					t.Errorf("killed at step %d: %v: it runs %s, want %s: %+v", last, err, b.runs(), c.want, f)
				}
			}
			if last < 5 {
				t.Errorf("it has only %d steps", last)
			}
		})
	}
}
