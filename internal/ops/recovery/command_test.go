package recovery

import "testing"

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
