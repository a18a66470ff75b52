package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/must"
)

const emulating = young + " as " + old

func firstStep(t *testing.T) upgrade.Record {
	r := record(t, old, young)
	r.Emulate(old)
	return r
}

func secondStep(t *testing.T) upgrade.Record {
	return must.Get(upgrade.NewFinal(old, young, []string{"m1"}))(t)
}

func undo(t *testing.T, r upgrade.Record) upgrade.Record {
	return must.Get(r.Rollback("somebody", time.Now()))(t)
}

// stage is a record, and what both parts run after it.
type stage struct {
	next func(t *testing.T, last upgrade.Record) upgrade.Record
	want string
}

// twoSteps takes a master up, back, up again, through the finalization, and back by force. In one stage it
// is killed at a step, and once more at the same step of its next run. It returns what went wrong.
func twoSteps(t *testing.T, mistake func(*kubernetesWork), in, at int) (killed bool, faults []string) {
	up := func(t *testing.T, _ upgrade.Record) upgrade.Record { return firstStep(t) }
	final := func(t *testing.T, _ upgrade.Record) upgrade.Record { return secondStep(t) }
	m := newMachine(t)
	var last upgrade.Record
	for i, s := range []stage{{up, emulating}, {undo, old}, {up, emulating}, {final, young}, {undo, old}}[:in+1] {
		h, store := m.host(s.next(t, last))
		mistake(h.Work.(*kubernetesWork))
		each := func() {
			for _, part := range []upgrade.Part{upgrade.APIServer, upgrade.Controllers} {
				if i < 3 && binaries.Uses(m.dir, young, namesOf(part)...) && *ofPart(&m.flags, part) != old {
					faults = append(faults, fmt.Sprintf("a crash would start %s without the emulation", part))
				}
			}
			if k := (config.Kubernetes{Version: m.config, Emulation: m.emulation}); i < 3 && k.Effective() != old {
				faults = append(faults, "kube-proxy would become "+k.Effective())
			}
		}
		kills := []int{0}
		if i == in {
			kills = []int{at, at, 0}
		}
		for _, at := range kills {
			died, err := (&mortal{last: at, each: each}).run(t.Context(), h)
			if killed = killed || died; err != nil {
				t.Fatal(err)
			}
		}
		if last = store.Record; last.UnderWay() || last.Format != 1 || m.runs[upgrade.APIServer] != s.want || m.runs[upgrade.Controllers] != s.want {
			faults = append(faults, fmt.Sprintf("stage %d: it runs %v, want %s: %+v", i, m.runs, s.want, last))
		}
	}
	return killed, faults
}

func TestTwoStepsKilledAtEachStep(t *testing.T) {
	for _, in := range []int{0, 1, 3, 4} {
		at := 0
		for killed := true; killed; {
			at++
			var faults []string
			if killed, faults = twoSteps(t, func(*kubernetesWork) {}, in, at); len(faults) > 0 {
				t.Errorf("killed in stage %d at step %d: %q", in, at, faults)
			}
		}
		if at < 10 {
			t.Errorf("stage %d has only %d steps", in, at)
		}
	}
}

func TestEmulationMutants(t *testing.T) {
	for name, mistake := range map[string]func(*kubernetesWork){
		"the flag comes with the restart": func(k *kubernetesWork) {
			k.Prepare = func(context.Context, upgrade.Record, upgrade.Part) error { return nil }
		},
		"a part forgets the other's": func(k *kubernetesWork) {
			k.Emulation = func() config.Emulation { return config.Emulation{} }
		},
		"an emulation never ends": func(k *kubernetesWork) {
			set := k.SetEmulation
			k.SetEmulation = func(config.Emulation) error { return set(config.Emulating(old)) }
		},
	} {
		if _, faults := twoSteps(t, mistake, 4, 0); len(faults) == 0 {
			t.Errorf("not noticed: %s", name)
		}
	}
}

// A finalization waits for a healthy cluster, too. If it fails, the master emulates again, and keeps its binaries.
func TestAFinalizationThatFails(t *testing.T) {
	m := newMachine(t)
	m.carryOut(firstStep(t))
	m.calls, m.ill = nil, errors.New("m2 is down")
	r := m.carryOut(secondStep(t))
	if r.Failed == nil || len(m.calls) > 0 {
		t.Fatalf("in a cluster that is not healthy: %+v, restarts %q", r, m.calls)
	}
	m.ill, m.broken = nil, young
	r.Resume([]string{"m1"}, time.Now())
	r = m.carryOut(r)
	if want := []string{"kube-apiserver " + young, "kube-apiserver " + emulating}; r.Failed == nil || !r.Failed.RolledBack || !slices.Equal(m.calls, want) {
		t.Fatalf("%+v, restarts %q", r.Failed, m.calls)
	}
	m.broken = ""
	r.Resume([]string{"m1"}, time.Now())
	if r = m.carryOut(r); r.UnderWay() || m.emulation != (config.Emulation{}) || m.config != young {
		t.Errorf("%+v, %+v, configured %s", r, m.emulation, m.config)
	}
}

func TestAPatchReleaseKeepsTheEmulationAndItsBinaries(t *testing.T) {
	const patched = "v1.36.2"
	m := newMachine(t)
	m.carryOut(firstStep(t))
	r := record(t, young, patched)
	r.Emulate(old)
	m.carryOut(r)
	if got := binaries.Versions(m.dir); m.runs[upgrade.Controllers] != patched+" as "+old || !slices.Contains(got, old) {
		t.Errorf("it runs %v, and keeps %v", m.runs, got)
	}
}
