package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

const old, young = "v1.35.4", "v1.36.1"

// memory is a record without etcd.
type memory struct{ upgrade.Record }

func (m *memory) Change(_ context.Context, change func(*upgrade.Record) error) (upgrade.Record, error) {
	r := m.Record
	r.Masters = slices.Clone(r.Masters)
	err := change(&r)
	if err == nil {
		m.Record = r
	}
	return r, err
}

// machine is a master on which only the binaries are real files. What runs has the version that its
// program had at the last restart.
type machine struct {
	t         *testing.T
	dir       string
	runs      map[upgrade.Part]string
	config    string           // kubernetes.version
	agent     string           // the same, when the agent last started
	broken    string           // a version whose kube-apiserver does not start
	ill       error            // what Healthy returns
	refuses   error            // what Ask returns
	unproven  error            // what Verify returns
	cut       func()           // at the next restart
	emulation config.Emulation // as recorded
	flags     config.Emulation // in the units, with which a crash would start the binaries
	calls     []string
	results   []string // of the events
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, dir: t.TempDir(), config: old, runs: map[upgrade.Part]string{upgrade.APIServer: old, upgrade.Controllers: old}}
	m.install(m.dir, old)
	return m
}

func (m *machine) install(dir, version string) {
	m.t.Helper()
	must.Do(m.t, os.MkdirAll(dir, 0o755))
	for _, name := range binaries.Names() {
		must.Do(m.t, os.WriteFile(filepath.Join(dir, name), []byte(version), 0o755))
	}
}

func (m *machine) host(r upgrade.Record) (runner, *memory) {
	store := &memory{r}
	work := &kubernetesWork{
		Dir: m.dir,
		Fetch: func(_ context.Context, version string, _ map[string]string) error {
			m.install(binaries.Kept(m.dir, version), version)
			return nil
		},
		Ask:          func(context.Context, string, string, string) error { return m.refuses },
		SetVersion:   func(v string) error { m.config = v; return nil },
		RestartAgent: func(context.Context) { m.agent = m.config },
		Emulation:    func() config.Emulation { return m.emulation },
		SetEmulation: func(e config.Emulation) error { m.emulation = e; return nil },
		Prepare: func(_ context.Context, _ upgrade.Record, part upgrade.Part) error {
			*ofPart(&m.flags, part) = *ofPart(&m.emulation, part)
			return nil
		},
		Restart: func(ctx context.Context, _ upgrade.Record, part upgrade.Part) error {
			if m.cut != nil {
				m.cut()
				return ctx.Err()
			}
			for _, name := range namesOf(part) {
				text, err := os.ReadFile(filepath.Join(m.dir, name))
				if err != nil {
					return err
				}
				m.runs[part] = string(text)
			}
			*ofPart(&m.flags, part) = *ofPart(&m.emulation, part)
			if as := *ofPart(&m.flags, part); as != "" {
				m.runs[part] += " as " + as
			}
			m.calls = append(m.calls, fmt.Sprintf("%s %s", part, m.runs[part]))
			if part == upgrade.APIServer && m.runs[part] == m.broken {
				return errors.New("exit status 1")
			}
			return nil
		},
		Verify: func(context.Context, upgrade.Record, upgrade.Part) error { return m.unproven },
	}
	return runner{
		Name: "m1", Store: store, Work: work, Journaled: func(string, string) {},
		Healthy: func(context.Context, upgrade.Record, upgrade.Part) error { return m.ill },
		Say:     func(format string, args ...any) { m.t.Logf(format, args...) },
		Record:  func(e event.Event) { m.results = append(m.results, e.Unit+": "+e.Result) },
	}, store
}

// carryOut runs r to its end, and returns what became of it.
func (m *machine) carryOut(r upgrade.Record) upgrade.Record {
	m.t.Helper()
	h, store := m.host(r)
	must.Do(m.t, h.Run(m.t.Context()))
	return store.Record
}

func record(t *testing.T, from, to string) upgrade.Record {
	t.Helper()
	r := must.Get(upgrade.New(from, to, []string{"m1"}))(t)
	r.Began = time.Now()
	return r
}

func TestUpAndBack(t *testing.T) {
	m := newMachine(t)
	m.install(binaries.Kept(m.dir, "v1.34.3"), "v1.34.3") // from the upgrade before
	r := m.carryOut(record(t, old, young))
	want := map[upgrade.Part]string{upgrade.APIServer: young, upgrade.Controllers: young}
	if r.UnderWay() || r.Failed != nil || !maps.Equal(m.runs, want) || m.config != young {
		t.Errorf("up: runs %v, configured %s: %+v", m.runs, m.config, r)
	}
	r = m.carryOut(undo(t, r))
	want = map[upgrade.Part]string{upgrade.APIServer: old, upgrade.Controllers: old}
	if r.UnderWay() || !maps.Equal(m.runs, want) || m.config != old {
		t.Errorf("back: runs %v, configured %s: %+v", m.runs, m.config, r)
	}
	if got := binaries.Versions(m.dir); !slices.Equal(got, []string{old, young}) {
		t.Errorf("it keeps %v", got)
	}
	order := []string{"kube-apiserver " + young, "controllers " + young, "controllers " + old, "kube-apiserver " + old}
	if !slices.Equal(m.calls, order) {
		t.Errorf("restarts %q, want %q", m.calls, order)
	}
}

// An agent that restarts by itself does so seconds later, and hactl upgrade finalize would miss it.
func TestTheAgentHasRestartedWhenAnUpgradeEnds(t *testing.T) {
	m := newMachine(t)
	m.carryOut(record(t, old, young))
	if m.agent != young {
		t.Errorf("the agent runs with %q", m.agent)
	}
}

func TestWhatFailsIsPutBack(t *testing.T) {
	m := newMachine(t)
	m.broken = young
	r := m.carryOut(record(t, old, young))
	f := r.Failed
	if f == nil || f.Part != upgrade.APIServer || !f.RolledBack || !strings.Contains(f.Why, "exit status 1") || m.runs[upgrade.APIServer] != old || m.config != old {
		t.Errorf("runs %v, %+v", m.runs, f)
	}
	if want := []string{"programs: ok", "kube-apiserver: exit status 1"}; !slices.Equal(m.results, want) {
		t.Errorf("events %q, want %q", m.results, want)
	}
	// If the old version does not start either, the record says so.
	m = newMachine(t)
	m.unproven = errors.New("no write")
	r = m.carryOut(record(t, old, young))
	if r.Failed == nil || r.Failed.RolledBack || r.Failed.RollbackError != "no write" {
		t.Errorf("%+v", r.Failed)
	}
}

func TestNothingChangesBeforeAllIsWell(t *testing.T) {
	for what, spoil := range map[string]func(*machine){
		"ill":     func(m *machine) { m.ill = errors.New("m2 is down") },
		"refuses": func(m *machine) { m.refuses = errors.New("unknown flag") },
	} {
		m := newMachine(t)
		spoil(m)
		r := m.carryOut(record(t, old, young))
		if r.Failed == nil || !r.Failed.RolledBack || len(m.calls) > 0 {
			t.Errorf("%s: %+v, restarts %v", what, r.Failed, m.calls)
		}
	}
}

// After an interruption during a restart, the next run completes the part although the cluster is not
// healthy, because this master may be the reason.
func TestACutGoesOn(t *testing.T) {
	m := newMachine(t)
	ctx, cancel := context.WithCancel(t.Context())
	m.cut = cancel
	h, store := m.host(record(t, old, young))
	if err := h.Run(ctx); !errors.Is(err, context.Canceled) || store.Doing == nil || store.Doing.Part != upgrade.APIServer {
		t.Fatalf("%v, %+v", err, store.Record)
	}
	m.cut = nil
	h.Healthy = func(_ context.Context, _ upgrade.Record, part upgrade.Part) error {
		if part == upgrade.APIServer {
			return errors.New("m1 does not serve")
		}
		return nil
	}
	if err := h.Run(t.Context()); err != nil || store.Failed != nil || store.UnderWay() {
		t.Errorf("%v, %+v", err, store.Record)
	}
}

// The same if only the first of a part's binaries had been replaced.
func TestACutBetweenTwoProgramsGoesOn(t *testing.T) {
	m := newMachine(t)
	m.install(binaries.Kept(m.dir, young), young)
	r := record(t, old, young)
	r.Masters[0].Ready, r.Masters[0].APIServer = young, young
	must.Do(t, binaries.Use(m.dir, young, namesOf(upgrade.Controllers)[0]))
	m.ill = errors.New("nobody runs kube-controller-manager")
	r = m.carryOut(r)
	if r.UnderWay() || m.runs[upgrade.Controllers] != young {
		t.Errorf("%+v", r)
	}
}
