package keys

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// If somebody starts a key rotation and forgets it, the master on which it was started reports
// that.
func TestUnfinishedRotations(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name string
		rotation.Spec
		told int
	}{
		{"begun yesterday", rotation.Spec{Stage: rotation.Issue, By: "m1", At: now.Add(-25 * time.Hour)}, 0},
		{"begun two days ago", rotation.Spec{Stage: rotation.Issue, By: "m1", At: now.Add(-48 * time.Hour)}, 1},
		{"pausing for two days", rotation.Spec{Stage: rotation.Trust, By: "m1", At: now.Add(-48 * time.Hour), Pause: 48 * time.Hour}, 0},
		{"on another master", rotation.Spec{Stage: rotation.Issue, By: "m2", At: now.Add(-48 * time.Hour)}, 0},
		{"done", rotation.Spec{Stage: rotation.Done, By: "m1", At: now.Add(-48 * time.Hour)}, 0},
	} {
		f := follower{Rotations: &Rotations{Env: part.Env{Self: config.Master{Name: "m1"}}}, what: "secrets"}
		if got := f.Notices(); len(got) != 0 {
			t.Errorf("%s: before there was one: %v", c.name, got)
		}
		f.last.Store(&c.Spec)
		if got := f.Notices(); len(got) != c.told {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
