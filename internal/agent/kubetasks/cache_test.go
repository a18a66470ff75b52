package kubetasks

import (
	"testing"
	"time"
)

func TestACacheIsComparedWithEtcd(t *testing.T) {
	for name, tt := range map[string]struct {
		cached, stored func(second int64) int64
		stale, ahead   bool
	}{
		"it follows, half a minute late": {func(s int64) int64 { return s }, func(s int64) int64 { return s + 30 }, false, false},
		"nothing is written":             {func(int64) int64 { return 7 }, func(int64) int64 { return 7 }, false, false},
		"it has stopped":                 {func(int64) int64 { return 7 }, func(s int64) int64 { return s + 7 }, true, false},
		"it is of a discarded recovery":  {func(int64) int64 { return 1 << 50 }, func(s int64) int64 { return s }, true, true},
	} {
		var j cacheJudge
		why, ahead := "", false
		for s := int64(0); s < 600; s += 10 {
			why, ahead = j.judge(tt.cached(s), tt.stored(s), time.Unix(1+s, 0))
		}
		if (why != "") != tt.stale || ahead != tt.ahead {
			t.Errorf("%s: %q, ahead %v", name, why, ahead)
		}
	}
}
