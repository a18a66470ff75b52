package dataplane

import (
	"testing"
	"time"
)

func TestBetweenRequests(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		answered      bool
		quiet, passed time.Duration
		want          bool
	}{
		{true, time.Minute, 0, true},
		{true, 6 * ms, 0, false}, // a longer pause may come
		{true, 6 * ms, time.Second, true},
		{true, 45 * ms, time.Second, false}, // the next request is near
		{true, 0, time.Second, false},
		{false, time.Second, time.Second, false},
		{false, time.Minute, 0, true}, // a watch, or the client has only acknowledged something
	} {
		if got := betweenRequests(c.answered, c.quiet, c.passed); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
