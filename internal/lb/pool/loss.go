package pool

import "math/bits"

// Loss judges the path to a backend by which of its last 64 answers needed a retransmission. The
// zero value has seen no loss.
type Loss struct {
	lost  uint64 // a bit for each answer, the latest one lowest
	lossy bool
}

const (
	// lossyFrom of the last 16 answers make a path lossy. If a fifth of the packets are lost in each
	// direction, about six need a retransmission.
	lossyFrom = 5
	// cleanAfter answers in a row without a loss end that.
	cleanAfter = 20
)

// Observe counts an answer.
func (l *Loss) Observe(lost bool) {
	l.lost <<= 1
	if lost {
		l.lost |= 1
	}
	switch {
	case lost && bits.OnesCount16(uint16(l.lost)) >= lossyFrom:
		l.lossy = true
	case l.lossy && bits.TrailingZeros64(l.lost) >= cleanAfter:
		*l = Loss{}
	}
}

// Lossy reports whether so many packets are lost that clients notice.
func (l Loss) Lossy() bool { return l.lossy }

// Clean reports whether hardly any have been, for long. A path may be neither lossy nor clean.
func (l Loss) Clean() bool { return !l.lossy && bits.OnesCount64(l.lost) <= 1 }
