package repair

import (
	"testing"
)

func TestDiskLow(t *testing.T) {
	for _, c := range []struct {
		was         bool
		free, total uint64
		want        bool
	}{
		{false, 100, 1000, false}, {false, 99, 1000, true}, // 10 %
		{true, 119, 1000, true}, {true, 120, 1000, false}, // until 12 %
		{false, 0, 1000, true}, {false, 0, 0, false},
	} {
		if got := diskLow(c.was, c.free, c.total, 10); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
