// Package backoff computes pauses between tries that grow exponentially and have jitter.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Backoff is a pause that doubles with each try. The zero value uses the defaults below. It is not
// safe for concurrent use; each loop has its own.
type Backoff struct {
	Base   time.Duration // first pause; default 100ms
	Max    time.Duration // longest pause before jitter; default 30s
	Jitter float64       // share of the pause that is random, 0..1; default 0.2. Negative means none

	tries int
}

// Next returns the pause before the next try, and counts the try. The nth pause is Base·2ⁿ, at
// most Max, ± Jitter/2 of that.
func (b *Backoff) Next() time.Duration {
	d := b.Peek()
	b.tries++
	j := b.Jitter
	if j == 0 {
		j = 0.2
	}
	if j < 0 {
		return d
	}
	return time.Duration(float64(d) * (1 + j*(rand.Float64()-0.5)))
}

// Peek returns the next pause without jitter and counts nothing.
func (b *Backoff) Peek() time.Duration {
	base, limit := b.Base, b.Max
	if base <= 0 {
		base = 100 * time.Millisecond
	}
	if limit <= 0 {
		limit = 30 * time.Second
	}
	d := float64(base)
	for range b.tries {
		d *= 2
		if d >= float64(limit) {
			return limit
		}
	}
	return min(time.Duration(d), limit)
}

// Reset makes the next pause Base again.
func (b *Backoff) Reset() { b.tries = 0 }
