package adopt

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

// world is a record, and what has really happened to each master.
type world struct {
	Record record
	Local  map[string]stage
}

// moves lists the stages that a master's commands may ask for next.
var moves = map[stage][]stage{
	untouched: {prepared},
	prepared:  {prepared, turning, returning},
	turning:   {adopted, returning},
	adopted:   {adopted, committed, returning},
	committed: {adopted, committed},
	returning: {returned},
	returned:  {returned, clean},
}

type rule func(r *record, self, hash string, to stage) (wait string, err error)

func TestEveryOrderOfCommands(t *testing.T) {
	if err := explore((*record).advance); err != nil {
		t.Error(err)
	}
}

func TestMutantsAreCaught(t *testing.T) {
	// Each overlooks the masters at one stage, when it is asked for another.
	for name, m := range map[string]struct{ to, overlooks, takesFor stage }{
		"a turn does not wait for the one before": {turning, turning, adopted},
		"a turn does not wait for all bridges":    {turning, untouched, prepared},
		"an undo does not wait for a turn":        {returning, turning, returned},
		"undo after commit":                       {returning, committed, returned},
		"commit before all are adopted":           {committed, prepared, adopted},
		"a bridge goes before all have returned":  {returned, returning, returned},
	} {
		err := explore(func(r *record, self, hash string, to stage) (string, error) {
			for _, other := range r.Masters {
				if was := r.Stages[other]; to == m.to && other != self && was == m.overlooks {
					r.Stages[other] = m.takesFor
					defer func() { r.Stages[other] = was }()
				}
			}
			return r.advance(self, hash, to)
		})
		if err == nil {
			t.Errorf("not caught: %s", name)
		}
	}
}

// explore lets users type any command on any master at any time, and kill it between the record and the
// machine's own note of it.
func explore(advance rule) error {
	masters := []string{"m1", "m2", "m3"}
	fresh := func() record { return record{Config: "c", Masters: masters, Stages: map[string]stage{}} }
	queue, seen, ends := []world{{fresh(), map[string]stage{}}}, map[string]bool{}, map[stage]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		w := queue[0]
		key, _ := json.Marshal(w)
		if seen[string(key)] {
			continue
		}
		seen[string(key)] = true
		count := func(stages ...stage) int {
			return len(slices.DeleteFunc(slices.Clone(masters), func(m string) bool { return !slices.Contains(stages, w.Local[m]) }))
		}
		switch {
		case count(turning, returning) > 1:
			return fmt.Errorf("two masters are down: %s", key)
		case count(committed) > 0 && count(adopted, committed) < 3:
			return fmt.Errorf("committed beside kubeadm's controllers: %s", key)
		case count(turning, adopted, returning) > 0 && count(untouched, clean) > 0:
			return fmt.Errorf("pods are sent to a master without a bridge: %s", key)
		}
		ends[committed], ends[clean] = ends[committed] || count(committed) == 3, ends[clean] || count(clean) == 3 && len(w.Record.Stages) == 0
		for _, m := range masters {
			for _, to := range moves[w.Local[m]] {
				queue = append(queue, w.after(advance, m, to, fresh)...)
			}
		}
	}
	if !ends[committed] || !ends[clean] {
		return fmt.Errorf("ends in %d states: %v", len(seen), ends)
	}
	return nil
}

// after returns the worlds after m has asked for a stage, as the commands do.
func (w world) after(advance rule, m string, to stage, fresh func() record) []world {
	was := w.Local[m]
	r, local := w.Record, maps.Clone(w.Local)
	r.Stages = maps.Clone(r.Stages)
	if to == clean { // only after the others have returned
		if wait, _ := advance(&r, m, "c", returned); wait != "" {
			return nil
		}
	}
	if was != committed && (to == prepared || to == adopted || to == returned) { // the machine is there before it says so
		local[m] = to
	}
	killed := world{w.Record, maps.Clone(local)}
	wait, err := advance(&r, m, "c", to)
	if err != nil {
		return []world{killed}
	}
	if r.over() {
		r = fresh()
	}
	all := []world{killed, {r, maps.Clone(local)}}
	if wait == "" && was != committed {
		if local[m] = to; to == returning && was == prepared {
			local[m] = returned
		}
		all = append(all, world{r, local})
	}
	return all
}

func TestAnUndoThatOnlyWaitsLeavesTheCommit(t *testing.T) {
	r := record{Config: "c", Masters: []string{"m1", "m2", "lost"}, Stages: map[string]stage{"m1": adopted, "m2": adopted, "lost": adopted}}
	if wait, err := r.advance("m2", "c", returning); wait == "" || err != nil {
		t.Fatal(wait, err)
	}
	if wait, err := r.advance("m1", "c", committed); wait != "" || err != nil {
		t.Error(wait, err)
	}
}

func TestTheLeaderComesLast(t *testing.T) {
	for leader, want := range map[string]string{"m1": "[m2 m3 m1]", "m3": "[m1 m2 m3]", "": "[m1 m2 m3]"} {
		if got := fmt.Sprint(order([]config.Master{{Name: "m1"}, {Name: "m2"}, {Name: "m3"}}, leader)); got != want {
			t.Errorf("leader %q: %s", leader, got)
		}
	}
}

func TestAnotherConfigurationIsRefused(t *testing.T) {
	r := record{Config: "a", Masters: []string{"m1", "m2"}, Stages: map[string]stage{"m1": prepared}}
	if _, err := r.advance("m2", "b", prepared); err == nil || r.Stages["m2"] != untouched {
		t.Errorf("%v, %v", err, r)
	}
}
