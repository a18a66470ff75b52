package singleton

import (
	"slices"
	"time"
)

// budget counts failures within a sliding window. The zero value allows none.
type budget struct {
	limit  int
	window time.Duration
	at     []time.Duration
}

// spend counts a failure and reports whether there are now more than the limit.
func (b *budget) spend(now time.Duration) bool {
	b.at = append(slices.DeleteFunc(b.at, func(t time.Duration) bool { return now-t >= b.window }), now)
	return len(b.at) > b.limit
}

// used returns how many failures are in the window.
func (b *budget) used() int { return len(b.at) }
