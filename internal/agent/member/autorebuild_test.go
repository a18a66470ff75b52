package member

import (
	"strings"
	"testing"
)

// With autoRebuild off an agent begins no rebuild, and says what it would have done. It finishes one
// that has begun, and does one that a person has asked for.
func TestNoRebuildBeginsIfItIsDisabled(t *testing.T) {
	for name, s := range situations {
		s.manual = true
		why, do := s.mustRejoin()
		if want := s.want && (s.interrupted != "" || s.keep != nil); do != want {
			t.Errorf("%s: %v, %q; want %v", name, do, why, want)
		}
		if s.want && !do && (!strings.Contains(why, "autoRebuild") || !strings.HasPrefix(s.userAction("m2"), "hactl etcd member replace m2")) {
			t.Errorf("%s: it says %q, and advises %q", name, why, s.userAction("m2"))
		}
	}
}
