package lease

import "time"

// self is what a candidate's decision depends on besides the record.
type self struct {
	id, name   string
	own        Claim // the claim that this candidate would write; those of the other candidates are probably similar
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

// observe adds a record that was requested after the previous record had arrived. now is when
// rec arrived.
func (o observation) observe(rec Record, now time.Duration) observation {
	old := o.rec
	if rec.Order != old.Order {
		o.orderAt, o.delayAsked = now, false
	}
	switch {
	case !o.started:
		o.changedAt, o.freeAt = now, now
	case rec.Forgets(old):
		// No podmaster deletes a record, so somebody deleted the record by hand or restored a
		// backup. There may be a holder that the store no longer knows, perhaps from a
		// lease that we never saw. That holder stops when its next renewal is refused, or when its
		// time runs out.
		o = o.forgotten(now)
	case rec.Token != old.Token || rec.Beat != old.Beat || rec.Nonce != old.Nonce || rec.Ended != old.Ended:
		o.changedAt, o.freeAt, o.delayAsked = now, now, false
		o.holderAlive = !rec.free()
	}
	o.rec, o.started, o.longest = rec, true, max(o.longest, rec.TTL)
	return o
}

// forgotten notes that the store has lost the record which was seen last.
func (o observation) forgotten(now time.Duration) observation {
	o.lost, o.before, o.lostAt, o.changedAt, o.freeAt = true, o.rec, now, now, now
	o.holderAlive, o.delayAsked = false, false
	o.before.ValidFor = 0 // the same holder may have had a later lease with its full TTL
	// So may an earlier holder, whose TTL can be longer: a master that was alone keeps its long TTL
	// until it is reconfigured, although another master has joined.
	o.before.TTL = o.longest
	return o
}

// countedFrom makes the record count as if it had arrived only now.
func (o observation) countedFrom(now time.Duration) observation {
	o.changedAt, o.freeAt = now, now
	return o
}

// delayedUntil records the answer of Config.Delay.
func (o observation) delayedUntil(t time.Duration) observation {
	o.delayAsked, o.delayUntil = true, t
	return o
}

// action is what a candidate does next: take the lock, call Config.Delay, or decide again at the
// time at, or earlier if the record changes. If at is zero, it only waits for a change.
type action struct {
	take     bool
	askDelay bool
	at       time.Duration
}

// decide is the candidate's rule: what to do now, given what it has seen.
func decide(o observation, me self, now time.Duration) action {
	if o.rec.Paused {
		return action{}
	}
	// After a loss of data the record means nothing until every lost lease must have ended.
	if over := o.lostAt + max(expiry(o.before, me), expiry(Record{Claim: me.own}, me)); o.lost && now < over {
		return action{at: over}
	}
	until, open := time.Duration(0), false // open: any candidate may take the lock from until on
	switch {
	case !o.rec.free() && o.rec.ID == me.id:
		// Our own claim. We never learned that the take succeeded, so no work was started.
	case !o.rec.free():
		until, open = o.changedAt+expiry(o.rec, me), true
	case o.rec.MoveTo == me.name:
		// An order to us overrides whatever we, or the last holder, wanted to leave to others.
	case o.rec.MoveTo == "" && o.rec.Next == me.name:
	default:
		until, open = max(o.freeAt, me.yieldUntil), true
		if o.rec.Next != "" {
			until = max(until, o.freeAt+me.yieldFor)
		}
		if o.rec.MoveTo != "" {
			until = max(until, o.orderAt+me.yieldFor)
		}
	}
	switch {
	case now < until:
		return action{at: until}
	case open && !o.delayAsked:
		return action{askDelay: true}
	case open && now < o.delayUntil:
		return action{at: o.delayUntil}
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
