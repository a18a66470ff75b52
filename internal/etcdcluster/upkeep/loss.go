package upkeep

import "time"

// Loss decides when a leader whose host loses packets hands over. Every write and every read waits
// for the leader's packets, but none for those of one follower. The zero value has seen no loss.
//
// If all hosts lose packets, no move helps. So a member that became the leader while its host lost
// packets waits, long enough to hear that the others do, too. Each further move takes twice as long.
type Loss struct {
	lossy time.Time     // when the host last lost packets
	pause time.Duration // of the next move
	until time.Time     // no move before
}

const (
	firstPause = 10 * time.Second
	// forgetLoss is after how long without a loss the next one is another incident.
	forgetLoss = 30 * time.Second
)

// Due is called regularly while this host loses packets. It reports whether its member should hand over.
func (l *Loss) Due(leads bool, now time.Time) bool {
	if now.Sub(l.lossy) >= forgetLoss {
		*l = Loss{pause: firstPause}
	}
	l.lossy = now
	if !leads {
		l.until = now.Add(l.pause)
	}
	return leads && !now.Before(l.until)
}

// Tried records an attempt to hand over. One that fails stops writes for an election timeout, so it is
// repeated ever more slowly, too.
func (l *Loss) Tried(now time.Time) {
	l.until = now.Add(l.pause / 10)
	l.pause = min(2*l.pause, minLeadTime)
}
