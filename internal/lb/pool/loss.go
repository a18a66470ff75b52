package pool

import "math/bits"

// Loss judges the path to a backend by which of its last 32 answers needed a retransmission. The
// zero value has seen no loss.
type Loss struct {
	lost  uint32 // a bit for each answer, the latest one lowest
	lossy bool
}

const (
	// lossyFrom answers of the 32 make a path lossy. If a fifth of the packets are lost, about ten
	// need a retransmission; if a hundredth are, five do in one of 2,500 windows.
	lossyFrom = 5
	// cleanAfter answers in a row without a loss end that.
	cleanAfter = 20
)

// Observe counts an answer.
func (l *Loss) Observe(lost bool) {
	if l.lost <<= 1; lost {
		l.lost |= 1
	}
	switch {
	case bits.OnesCount32(l.lost) >= lossyFrom && lost:
		l.lossy = true
	case l.lossy && bits.TrailingZeros32(l.lost) >= cleanAfter:
		*l = Loss{}
	}
}

// Lossy reports whether so many packets are lost that clients notice.
func (l Loss) Lossy() bool { return l.lossy }

// Clean reports whether hardly any are. A path may be neither lossy nor clean.
func (l Loss) Clean() bool { return !l.lossy && bits.OnesCount32(l.lost) <= 1 }
