package pressure

import (
	"context"
	"log/slog"
	"time"
)

// maxDeferral is how long optional work waits for a calm machine. Then it runs anyway, since some
// machines are never calm.
const maxDeferral = time.Hour

// minCalm is how long a machine that was busy must have been calm. One that is at its limit has calm moments, too.
const minCalm = 3 * time.Minute

// Deferral lets one kind of optional work wait until the machine is calm. With the zero value, the work
// never waits. It is for one goroutine.
type Deferral struct {
	Work   string                      // for the log: "test restore"
	Busy   func(context.Context) error // says why the work should wait
	Logger *slog.Logger

	since time.Time // when the work began to wait; zero: it does not
	busy  time.Time // the last check that found the machine busy
}

// Waits is called at each check for the work, and reports whether work that is due should wait.
func (d *Deferral) Waits(ctx context.Context, due bool, now time.Time) bool {
	mayWait := d.since.IsZero() || now.Sub(d.since) < maxDeferral
	if due && d.Busy != nil && mayWait {
		if why := d.Busy(ctx); why != nil {
			if d.since.IsZero() {
				d.since = now
				d.Logger.Info("optional work waits until the machine is calm", "work", d.Work, "reason", why.Error(), "limit", maxDeferral)
			}
			d.busy = now
		}
		if !d.since.IsZero() && now.Sub(d.busy) < minCalm {
			return true
		}
	}
	d.since = time.Time{}
	return false
}
