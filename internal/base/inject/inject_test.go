package inject

import (
	"testing"
	"time"
)

func TestTimer(t *testing.T) {
	for injected, want := range map[string]time.Duration{
		"":                     time.Minute,
		"pressure=0":           time.Minute,
		"pressure=0,timers=10": 6 * time.Second,
		"timers=0":             time.Minute,
		"timers=-2":            time.Minute,
		"timers=99999999999":   time.Minute,
	} {
		t.Setenv(Variable, injected)
		if got := Timer(time.Minute); got != want {
			t.Errorf("with %q, a minute is %v, want %v", injected, got, want)
		}
	}
}
