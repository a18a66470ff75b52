package etcddata

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// Each case is the history of a member, in minutes of the last hour, and whether the member
// then gives its data up in favour of a generation that began at minute 10.
func TestYields(t *testing.T) {
	zero := time.Now().Add(-time.Hour)
	at := func(minute float64) time.Time { return zero.Add(time.Duration(minute * float64(time.Minute))) }
	g := func(c Cause, began time.Time) Generation {
		return Generation{ClusterID: "b", Began: began, Cause: c, Ancestors: []string{"a"}}
	}
	recovered := g(Recovering, at(10))
	for _, tt := range []struct {
		name   string
		to     Generation
		events []float64 // the last write, a start, the last write after it, the next start, …
		yields bool
	}{
		{"it has no data", recovered, nil, true},
		{"it was off when the other began", recovered, []float64{5}, true},
		{"it served meanwhile, and is off now", recovered, []float64{15}, false},
		{"it served meanwhile, and was restarted", recovered, []float64{15, 16, 17}, false},
		{"it was off, and has just come back", recovered, []float64{5, 20, 21}, true},
		{"and was cut off again at once", recovered, []float64{5, 20, 20.1, 21, 21.1, 22, 23}, true},
		{"it was restarted shortly before, and served", recovered, []float64{8, 8.1, 12, 12.1, 13}, false},
		{"it failed again and again, without a quorum", recovered, []float64{5, 6, 6.05, 7, 7.05, 12, 12.05, 13, 13.05}, true},
		{"it stopped when the other began, by a clock that is a second ahead", recovered, []float64{10.02}, true},
		{"they lost their power together, and the other's clock fell back", g(Recovering, GenerationStart(at(-500), at(10))), []float64{10.1}, true},
		{"it served on, and the other's clock fell back", g(Recovering, GenerationStart(at(-500), at(10))), []float64{15}, false},
		{"it served on, and the other's clock is ahead", g(Recovering, at(200)), []float64{15}, false},
		{"it served on, was restarted, and the other's clock is ahead", g(Recovering, at(200)), []float64{15, 16, 17}, false},
		{"it served while a backup was read, and was stopped for the restore", g(Restoring, at(10)), []float64{15}, true},
		{"a backup was restored elsewhere, and it served on", g(Restoring, at(10)), []float64{15, 16, 17}, true},
		{"a backup was restored where the clock is ahead", g(Restoring, at(200)), []float64{15}, true},
	} {
		state, data := t.TempDir(), t.TempDir()
		log := filepath.Join(data, "member", "wal", "0000000000000000-0000000000000000.wal")
		for i, minute := range tt.events {
			if i%2 == 1 {
				must.Do(t, RecordReturn(state, data, at(minute)))
				continue
			}
			must.Do(t, os.MkdirAll(filepath.Dir(log), 0o700))
			must.Do(t, os.WriteFile(log, nil, 0o600))
			must.Do(t, os.Chtimes(log, at(minute), at(minute)))
		}
		if got := Yields(state, data, tt.to); got != tt.yields {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.yields)
		}
	}
}
