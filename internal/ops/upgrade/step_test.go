package upgrade

import (
	"errors"
	"testing"
)

func TestNeverOverAMinorRelease(t *testing.T) {
	for _, c := range []struct{ from, to, via string }{
		{"v1.35.4", "v1.36.1", ""}, {"v1.36.1", "v1.36.3", ""}, {"v1.36.1", "v1.35.4", ""}, {"v1.36.1+k1", "v1.37.0-rc.1", ""},
		{"v1.34.3", "v1.36.1", "v1.35"}, {"v1.36.1", "v1.34.3", "v1.35"},
	} {
		err := CheckStep(c.from, c.to)
		var skip *SkipError
		if errors.As(err, &skip); (err != nil) != (c.via != "") || err != nil && skip.Via != c.via {
			t.Errorf("%s to %s: %v, want it to go by %q", c.from, c.to, err, c.via)
		}
	}
	for _, c := range [][2]string{{"1.35.4", "v1.36.1"}, {"v1.35.4", ""}, {"v1.35.4", "v1.36"}, {"v1.36.1", "v2.0.0"}} {
		if err := CheckStep(c[0], c[1]); err == nil {
			t.Errorf("%q to %q was accepted", c[0], c[1])
		}
	}
}
