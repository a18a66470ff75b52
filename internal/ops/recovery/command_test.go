package recovery

import (
	"strings"
	"testing"
)

// warnsOfCronJobs runs a command up to its question, and declines.
func warnsOfCronJobs(t *testing.T, cfg Config, command func(Options) error) {
	t.Helper()
	said, warned := "", false
	cfg.Say = func(format string, _ ...any) { said += format + "\n" }
	err := command(Options{Config: cfg, Confirm: func(string) (bool, error) {
		warned = strings.Contains(said, "CronJobs")
		return false, nil
	}})
	if err != nil || !warned {
		t.Errorf("no warning of CronJobs before the question: %v\n%s", err, said)
	}
}

// Users who name masters as lost have to confirm it. Masters that themselves report lost data
// need no confirmation.
func TestRecoverAsksWhetherTheSilentAreGone(t *testing.T) {
	f := Finding{Newest: "m3", Lost: []string{"m1", "m2"}}
	for want, named := range map[string][]string{
		"Continue with the data of m3, and without m1, m2?":                                           nil,
		"Are these permanently lost, and not only unreachable: m1, m2? Continue with the data of m3?": {"m1", "m2"},
	} {
		if got := question(f, named); got != want {
			t.Errorf("with %v named: %q, want %q", named, got, want)
		}
	}
}
