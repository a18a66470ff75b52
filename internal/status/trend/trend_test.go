package trend

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

var t0 = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

// After ten days, the samples of one week are left: all of the last hours, and the highest values
// of each earlier step.
func TestKeptSamples(t *testing.T) {
	var samples []Sample
	peak := t0.Add(8*24*time.Hour + 17*time.Minute)
	for now := t0; now.Before(t0.Add(10 * 24 * time.Hour)); now = now.Add(Every) {
		s := Sample{Time: now, Size: 100, Sync: 0.001, Backends: map[string]Backend{"m1": {Connections: 5, Probe: 0.002}}}
		if now.Equal(peak) {
			s.Sync, s.Backends["m1"] = 0.5, Backend{Connections: 900, Probe: 0.001}
		}
		samples = Keep(samples, s)
	}
	last := samples[len(samples)-1].Time
	var before time.Time
	recent, peaks := 0, 0
	for _, s := range samples {
		if !s.Time.After(before) || last.Sub(s.Time) > 7*24*time.Hour {
			t.Fatalf("%v after %v, and the last is %v", s.Time, before, last)
		}
		before = s.Time
		if last.Sub(s.Time) <= 6*time.Hour {
			recent++
		}
		if s.Sync == 0.5 && s.Backends["m1"] == (Backend{Connections: 900, Probe: 0.002}) {
			peaks++
		}
	}
	if recent != 361 || peaks != 1 || len(samples) > 361+110+146 {
		t.Errorf("%d samples, %d of the last hours, the peak %d times", len(samples), recent, peaks)
	}
	if got := Keep(samples, Sample{Time: t0}); len(got) != 1 {
		t.Errorf("after the clock was set back, %d samples are from the future", len(got)-1)
	}
}

func TestReadWhatWasWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "trends.json")
	if got, err := Read(path); len(got) != 0 || err != nil {
		t.Errorf("without a file: %v, %v", got, err)
	}
	want := []Sample{{Time: t0, Size: 7, Backends: map[string]Backend{"m1": {}}}, {Time: t0.Add(Every), Commit: 0.002}}
	must.Do(t, Write(path, want))
	if got, err := Read(path); !reflect.DeepEqual(got, want) || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	must.Do(t, os.WriteFile(path, []byte("[{"), 0o600))
	if _, err := Read(path); err == nil {
		t.Error("half a file was read")
	}
}
