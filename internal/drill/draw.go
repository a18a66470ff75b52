package drill

import (
	"math/rand/v2"
	"time"

	"github.com/hactl/hactl/internal/status"
)

// Draw chooses failures at random, each one once before any is repeated. The same seed gives the same order.
type Draw struct {
	rng  *rand.Rand
	left []Fault
}

// NewDraw returns the Draw for a seed.
func NewDraw(seed uint64) *Draw { return &Draw{rng: rand.New(rand.NewPCG(seed, 0))} }

// Next chooses a failure that can be caused now, the affected master, and how long it lasts. here is as for
// Candidates. Next returns an error if none can be caused.
func (d *Draw) Next(r *status.Report, here string) (f Fault, on string, lasts time.Duration, err error) {
	var why error
	for range 2 * len(Faults()) {
		if len(d.left) == 0 {
			d.left = faultsOf(r)
			d.rng.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
		}
		f, d.left = d.left[0], d.left[1:]
		who := d.rng.Float64()
		lasts = time.Duration(5+d.rng.IntN(26)) * time.Second
		if n := len(r.Singletons); n > 0 {
			f, _ = f.Of(r.Singletons[int(who*float64(n))].Name)
		}
		can, err := Candidates(r, f, here)
		if err == nil {
			return f, can[int(who*float64(len(can)))], lasts, nil
		}
		why = err
	}
	return f, "", 0, why
}
