package lenient

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{"90s": 90 * time.Second, "1d": day, "1.5d": 36 * time.Hour, "1w2d3h": 9*day + 3*time.Hour, "-1d": -day, "0": 0} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "1", "d", "1month", "1..2d", "1 1d", "999999999w"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}
