package restart

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
)

// aloneBudget counts restarts of this master while etcd was unreachable, in a file that survives
// the agent.
type aloneBudget struct {
	file string // empty: keep the count in memory only

	mu     sync.Mutex
	loaded bool
	times  []aloneRestart
}

type aloneRestart struct {
	Time     time.Time `json:"time"`
	Recorded bool      `json:"told"` // it has been recorded in etcd
}

// spend adds a restart, unless there were already share within window.
func (b *aloneBudget) spend(now time.Time, window time.Duration, share int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent(now, window)
	if len(b.times) >= share {
		return fmt.Errorf("%w: %d restarts by this master within %v, and etcd cannot count them", errBudget, len(b.times), window)
	}
	b.times = append(b.times, aloneRestart{Time: now.Round(0)})
	if err := b.save(); err != nil { // an unrecorded restart would not count after the agent's next start, so do not restart
		b.times = b.times[:len(b.times)-1]
		return fmt.Errorf("count a restart: %w", err)
	}
	return nil
}

// pending returns the restarts within window that etcd does not know.
func (b *aloneBudget) pending(now time.Time, window time.Duration) []time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent(now, window)
	var out []time.Time
	for _, r := range b.times {
		if !r.Recorded {
			out = append(out, r.Time)
		}
	}
	return out
}

// markRecorded records that etcd knows the restart at t. If that cannot be written, the restart is
// counted twice.
func (b *aloneBudget) markRecorded(t time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.times {
		if b.times[i].Time.Equal(t) {
			b.times[i].Recorded = true
		}
	}
	_ = b.save()
}

// recent drops restarts that are older than window, and those in the future: after the clock was
// set back, they would count for ever. The caller holds mu.
func (b *aloneBudget) recent(now time.Time, window time.Duration) {
	if !b.loaded {
		b.loaded = true
		if data, err := os.ReadFile(b.file); b.file != "" && err == nil {
			_ = json.Unmarshal(data, &b.times) // treat a damaged file as empty
		}
	}
	var kept []aloneRestart
	for _, r := range b.times {
		if age := now.Sub(r.Time); age >= 0 && age < window {
			kept = append(kept, r)
		}
	}
	b.times = kept
}

// save writes the file. The caller holds mu.
func (b *aloneBudget) save() error {
	if b.file == "" {
		return nil
	}
	return jsonfile.Compact.MkdirWrite(b.file, b.times)
}
