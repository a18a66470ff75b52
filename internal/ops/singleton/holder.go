package singleton

import (
	"time"

	"github.com/hactl/hactl/internal/lease/etcdlock"
)

// holderState is what is known about a singleton's holder.
type holderState int

const (
	unknown holderState = iota // there is no holder, or it was not watched long enough
	alive                      // it renewed or took the lock while we watched
	dead                       // it did neither for longer than a lease lasts
)

// holderWatch watches a holder for signs of life. The record of a dead holder does not change until a
// candidate takes over, and its times are from another machine's clock.
type holderWatch struct {
	token, beat int64
	at          time.Duration // when these were first seen, by our own clock
	silence     time.Duration // how long they have not changed
	seen        bool
}

// see records what was read at the time now.
func (v *holderWatch) see(i etcdlock.Info, now time.Duration) holderState {
	differs := i.Token != v.token || i.Beat != v.beat
	moved := v.seen && differs
	if !v.seen || moved {
		v.token, v.beat, v.at, v.seen = i.Token, i.Beat, now, true
	}
	v.silence = now - v.at
	switch {
	case i.Holder == "":
		return unknown
	case moved:
		return alive
	case v.silence > i.TTL+i.TTL/10+i.Delay+500*time.Millisecond: // clocks differ in speed, by at most 1 % unless --max-skew says otherwise
		return dead
	}
	return unknown
}
