package trend

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
)

// Every is the time between two samples.
const Every = time.Minute

// Sample contains a master's metrics at one time. Zero: unknown.
type Sample struct {
	Time time.Time `json:"time"`
	Size int64     `json:"dbSizeBytes,omitempty"` // of its etcd member's database
	// Sync and Commit are the average times in which its etcd member synced its log, and committed
	// to its database.
	Sync   float64 `json:"syncSeconds,omitempty"`
	Commit float64 `json:"commitSeconds,omitempty"`
	// Backends are the API servers by name, as its load balancer sees them.
	Backends map[string]Backend `json:"backends,omitempty"`
}

// Backend contains a load balancer's metrics about one API server.
type Backend struct {
	Connections int64   `json:"connections"`            // through this load balancer
	Probe       float64 `json:"probeSeconds,omitempty"` // duration of the last probe; zero: no answer
}

// periods defines how many samples are kept, depending on their age: one for each step. The first
// period keeps all.
var periods = []struct{ age, step time.Duration }{
	{6 * time.Hour, 0}, {24 * time.Hour, 10 * time.Minute}, {7 * 24 * time.Hour, time.Hour},
}

// Keep adds a sample, and merges old ones that are in the same step. It is pure.
func Keep(samples []Sample, s Sample) []Sample {
	var kept []Sample
	for _, old := range samples {
		step, ok := stepAt(s.Time.Sub(old.Time))
		if !ok {
			continue
		}
		if n := len(kept); n > 0 && old.Time.Truncate(step).Equal(kept[n-1].Time.Truncate(step)) {
			kept[n-1] = highest(kept[n-1], old)
			continue
		}
		kept = append(kept, old)
	}
	return append(kept, s)
}

// stepAt returns the step for samples of that age. It returns false if they are too old, or from
// the future, because the clock was wrong then.
func stepAt(age time.Duration) (time.Duration, bool) {
	for _, p := range periods {
		if age > 0 && age <= p.age {
			return p.step, true
		}
	}
	return 0, false
}

// highest returns the highest value of each metric, so that a short peak remains visible, with the
// later time.
func highest(a, b Sample) Sample {
	b.Size, b.Sync, b.Commit = max(a.Size, b.Size), max(a.Sync, b.Sync), max(a.Commit, b.Commit)
	backends := maps.Clone(a.Backends)
	for name, k := range b.Backends {
		if backends == nil {
			backends = map[string]Backend{}
		}
		backends[name] = Backend{max(k.Connections, backends[name].Connections), max(k.Probe, backends[name].Probe)}
	}
	b.Backends = backends
	return b
}

// Write replaces the samples in the file at path.
func Write(path string, samples []Sample) error {
	return jsonfile.Compact.Write(path, samples)
}

// Read returns the samples in the file at path. If the file does not exist, there are none.
func Read(path string) ([]Sample, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("trend: %w", err)
	}
	var samples []Sample
	if err := json.Unmarshal(data, &samples); err != nil {
		return nil, fmt.Errorf("trend: read %s: %w", path, err)
	}
	return samples, nil
}
