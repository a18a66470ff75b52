package lease

import "time"

// The holder's rules: how long a lease is valid, what the others are told about that, and
// when the work must stop.
//
// A lease begins with the full TTL. Once the store has answered quickly for a while, the
// lease becomes a short one: each renewal extends it by QuickTTL only, so that the others
// wait for less time when the holder is gone. QuickTTL is not announced before every earlier
// renewal has at most that much left. When the store keeps a renewal waiting, the lease gets
// the full TTL again. That is safe because a renewal that announces QuickTTL cannot replace a
// newer renewal (Held.Renewal): once a renewal for the full TTL is answered, only a renewal that was
// made later can announce less.

const (
	// A lease becomes a short one when the store has answered every renewal within a tenth of
	// QuickTTL for as long as quickAfter. On a busy machine or a slow disk that never happens.
	quickAfter = 10 * time.Second
	// quickPause is how long no lease becomes a short one after a short lease was lost, or
	// nearly lost. It is more than a day because disks are often slow at the same hour
	// each night.
	quickPause = 25 * time.Hour
)

// shortLeases decides when a lease may become a short one, from the speed of the store's
// answers in all leases of an Elector.
type shortLeases struct {
	after, pause time.Duration // quickAfter and quickPause, except in tests of the model
	slowAt       time.Duration // when the last slow answer came
	paused       bool          // a short lease was lost, or nearly
	pausedAt     time.Duration // when that last happened
}

// allowed reports whether a lease may be a short one from now on. began is when the lease began.
func (s *shortLeases) allowed(began, now time.Duration) bool {
	calm := now-max(began, s.slowAt) >= s.after
	rested := !s.paused || now-s.pausedAt >= s.pause
	return calm && rested
}

// answered records how long the answer took that has just arrived. quick says whether the lease was
// a short one when the renewal was sent.
func (s *shortLeases) answered(took, now time.Duration, cfg Config, quick bool) {
	if took > cfg.QuickTTL/10 {
		s.slowAt = now
	}
	if quick && !cfg.Suspends && took > cfg.QuickTTL-cfg.StopTime-cfg.RenewEvery {
		s.forbid(now)
	}
}

// forbid records that a short lease was lost now, or nearly.
func (s *shortLeases) forbid(now time.Duration) { s.paused, s.pausedAt = true, now }

// validFrom returns the time from which a take or a renewal makes the lease valid. That is when the request
// was sent, because the others may see its effect before its answer arrives.
func validFrom(sent, _ time.Duration) time.Duration { return sent }

// validFor is how long the lease is valid from then on. quick is whether the lease is short now.
// sent is when this renewal was sent, and lastQuick when the last renewal was sent that announced
// QuickTTL. The others may have seen that announcement after this renewal, which then counts for no more.
func validFor(cfg Config, quick bool, sent, lastQuick time.Duration) time.Duration {
	if quick || sent <= lastQuick {
		return cfg.QuickTTL
	}
	return cfg.TTL
}

// announce returns for how long a renewal tells the others that the lease is valid; 0 means the
// claim's TTL. left is the time until the lease's deadline.
func announce(cfg Config, quick bool, left time.Duration) time.Duration {
	if quick && left <= cfg.QuickTTL {
		return cfg.QuickTTL
	}
	return 0
}

// giveUpAt is when a lease is given up if no further renewal is answered: at its deadline. If
// the work is suspended then, it is a full TTL after validFrom, that of the latest answered
// renewal.
func giveUpAt(cfg Config, deadline, validFrom time.Duration) time.Duration {
	if cfg.Suspends {
		return max(deadline, validFrom+cfg.TTL)
	}
	return deadline
}

// stopBy is when the work is told to stop if no further renewal is answered.
func stopBy(cfg Config, giveUpAt time.Duration) time.Duration { return giveUpAt - cfg.StopTime }
