package lease

import "time"

// self is what a candidate's decision depends on besides the record.
type self struct {
	id, name   string
	own        Claim // the claim that it would write; those of the other candidates are probably similar
	maxSkew    float64
	yieldFor   time.Duration
	yieldUntil time.Duration // own clock: leave the lock to others until then, after a hand-over
}

// observation is what a candidate has seen of the lock, timed by its own clock.
type observation struct {
	rec         Record
	changedAt   time.Duration // when Token, Beat or Ended last changed
	freeAt      time.Duration // when the lock was first seen free; valid if rec is free
	orderAt     time.Duration // when Order last changed
	lost        bool          // the store has lost data that we had seen
	lostAt      time.Duration // when we noticed
	before      Record        // what we had seen until then; valid if lost
	longest     time.Duration // the greatest TTL of all claims seen
	holderAlive bool          // somebody took or renewed the lock since this campaign began
	started     bool          // rec is valid
	delayAsked  bool          // Config.Delay was called since the record last changed
	delayUntil  time.Duration // when the delay that it returned ends; valid if delayAsked
}

// observe adds a record that was requested after the previous one had arrived. now is when
// it arrived.
func (s observation) observe(rec Record, now time.Duration) observation {
	old := s.rec
	if rec.Order != old.Order {
		s.orderAt, s.delayAsked = now, false
	}
	switch {
	case !s.started:
		s.changedAt, s.freeAt = now, now
	case rec.Forgets(old):
		// No podmaster deletes a record, so somebody deleted it by hand or restored a
		// backup. There may be a holder that the store no longer knows, perhaps from a
		// lease that we never saw. It stops when its next renewal is refused, or when its
		// time runs out.
		s = s.forgotten(now)
	case rec.Token != old.Token || rec.Beat != old.Beat || rec.Nonce != old.Nonce || rec.Ended != old.Ended:
		s.changedAt, s.freeAt, s.delayAsked = now, now, false
		s.holderAlive = !rec.free()
	}
	s.rec, s.started, s.longest = rec, true, max(s.longest, rec.TTL)
	return s
}

// forgotten notes that the store has lost the record which was seen last.
func (s observation) forgotten(now time.Duration) observation {
	s.lost, s.before, s.lostAt, s.changedAt, s.freeAt = true, s.rec, now, now, now
	s.holderAlive, s.delayAsked = false, false
	s.before.ValidFor = 0 // the same holder may have had a later lease with its full TTL
	// So may an earlier holder, whose TTL can be longer: a master that was alone keeps its long TTL
	// until it is reconfigured, although another one has joined.
	s.before.TTL = s.longest
	return s
}

// countedFrom makes the record count as if it had arrived only now.
func (s observation) countedFrom(now time.Duration) observation {
	s.changedAt, s.freeAt = now, now
	return s
}

// delayedUntil records the answer of Config.Delay.
func (s observation) delayedUntil(t time.Duration) observation {
	s.delayAsked, s.delayUntil = true, t
	return s
}

// action is what a candidate does next: take the lock, call Config.Delay, or decide again at the
// time at, or earlier if the record changes. If at is zero, it only waits for a change.
type action struct {
	take     bool
	askDelay bool
	at       time.Duration
}

// decide is the candidate's rule: what to do now, given what it has seen.
func decide(s observation, me self, now time.Duration) action {
	if s.rec.Paused {
		return action{}
	}
	// After a loss of data the record means nothing until every lost lease must have ended.
	if over := s.lostAt + max(expiry(s.before, me), expiry(Record{Claim: me.own}, me)); s.lost && now < over {
		return action{at: over}
	}
	until, open := time.Duration(0), false // open: any candidate may take the lock from until on
	switch {
	case !s.rec.free() && s.rec.ID == me.id:
		// Our own claim. We never learned that it succeeded, so no work was started for it.
	case !s.rec.free():
		until, open = s.changedAt+expiry(s.rec, me), true
	case s.rec.MoveTo == me.name:
		// An order to us overrides whatever we, or the last holder, wanted to leave to others.
	case s.rec.MoveTo == "" && s.rec.Next == me.name:
	default:
		until, open = max(s.freeAt, me.yieldUntil), true
		if s.rec.Next != "" {
			until = max(until, s.freeAt+me.yieldFor)
		}
		if s.rec.MoveTo != "" {
			until = max(until, s.orderAt+me.yieldFor)
		}
	}
	switch {
	case now < until:
		return action{at: until}
	case open && !s.delayAsked:
		return action{askDelay: true}
	case open && now < s.delayUntil:
		return action{at: s.delayUntil}
	}
	return action{take: true}
}

// expiry is how long a candidate waits, on its own clock, for a lease that is not renewed.
func expiry(rec Record, me self) time.Duration {
	ttl := rec.TTL
	if rec.ValidFor > 0 {
		ttl = min(ttl, rec.ValidFor)
	}
	return time.Duration(float64(ttl)*(1+me.maxSkew)) + rec.LockDelay
}
