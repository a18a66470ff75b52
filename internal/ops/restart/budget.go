package restart

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
)

// localBudget counts restarts of this master while etcd was unreachable, in a file that survives
// the agent.
type localBudget struct {
	file string // empty: keep the count in memory only

	mu     sync.Mutex
	loaded bool
	times  []localRestart
}

type localRestart struct {
	Time     time.Time `json:"time"`
	Recorded bool      `json:"told"` // it has been recorded in etcd
}

// spend adds a restart, unless there were already share within window.
func (b *localBudget) spend(now time.Time, window time.Duration, share int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent(now, window)
	if len(b.times) >= share {
		return fmt.Errorf("%w: %d restarts by this master within %v, and etcd cannot count them", errBudget, len(b.times), window)
	}
	b.times = append(b.times, localRestart{Time: now.Round(0)})
	if err := b.save(); err != nil { // an unrecorded restart would not count after the agent's next start, so do not restart
		b.times = b.times[:len(b.times)-1]
		return fmt.Errorf("count a restart: %w", err)
	}
	return nil
}

// pending returns the restarts within window that etcd does not know.
func (b *localBudget) pending(now time.Time, window time.Duration) []time.Time {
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
func (b *localBudget) markRecorded(t time.Time) {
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
func (b *localBudget) recent(now time.Time, window time.Duration) {
	if !b.loaded {
		b.loaded = true
		b.times, _ = jsonfile.Read[[]localRestart](b.file) // treat a damaged file as empty
	}
	b.times = slices.DeleteFunc(b.times, func(r localRestart) bool { return r.Time.After(now) || now.Sub(r.Time) >= window })
}

// save writes the file. The caller holds mu.
func (b *localBudget) save() error {
	if b.file == "" {
		return nil
	}
	return jsonfile.Compact.MkdirWrite(b.file, b.times)
}
