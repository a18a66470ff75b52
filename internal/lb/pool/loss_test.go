package pool

import (
	"math/rand/v2"
	"testing"
)

// blames returns in how many of 200 runs the first of three paths is lossy at some time while the others are clean.
// own and others are their shares of lost packets, in each direction.
func blames(own, others float64, answers int) (runs int) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var paths [3]Loss
		for n := -64; n < answers; n++ {
			for i := range paths {
				share := others
				if i == 0 && n >= 0 {
					share = own
				}
				paths[i].Observe(random.Float64() > (1-share)*(1-share))
			}
			if n >= 0 && paths[0].Lossy() && paths[1].Clean() && paths[2].Clean() {
				runs++
				break
			}
		}
	}
	return runs
}

func TestLossIsFoundSoon(t *testing.T) {
	if n := blames(0.2, 0, 30); n < 180 {
		t.Errorf("found within 30 answers in %d of 200 runs", n)
	}
}

// A worker behind a poor link must not lose its connections again and again.
func TestEvenLossIsRarelyBlamedOnOnePath(t *testing.T) {
	for _, share := range []float64{0.01, 0.02, 0.04} {
		if n := blames(share, share, 1200); n > 10 { // ten minutes
			t.Errorf("%v of the packets are lost: blamed in %d of 200 runs", share, n)
		}
	}
}
