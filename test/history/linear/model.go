package linear

import (
	"fmt"

	"github.com/anishathalye/porcupine"

	"github.com/hactl/hactl/internal/lease/history"
)

// state is the state of the lock, as far as the history tells. The revision of a release or a
// renewal is known only once somebody has read it.
type state struct {
	known  bool  // false: nothing is known yet, because the history begins in the middle
	token  int64 // revision of the key term; if !exact, it is greater
	exact  bool
	ended  bool
	beat   int64 // revision of the key beat is at least this; if moved, it is greater
	moved  bool
	newest int64 // the greatest token ever taken
}

// current reports whether the lease with that token has not ended.
func (s state) current(token int64) bool { return s.exact && s.token == token && !s.ended }

// matches reports whether a read in state s could have returned r.
func (s state) matches(r history.State) bool {
	token := r.Token == s.token
	if !s.exact {
		token = r.Token > s.token
	}
	beat := r.Beat >= s.beat
	if s.moved {
		beat = r.Beat > s.beat
	}
	return token && beat && r.Ended == s.ended
}

// after returns what is known once r was read.
func (s state) after(r history.State) state {
	return state{known: true, token: r.Token, exact: true, ended: r.Ended, beat: r.Beat, newest: max(s.newest, r.Token)}
}

// model is a single lock.
var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(st, in, _ any) (bool, any) {
		ok, next := step(st.(state), in.(history.Op))
		return ok, next
	},
	Equal:             func(a, b any) bool { return a == b },
	DescribeOperation: func(in, _ any) string { return describe(in.(history.Op)) },
}

func step(s state, o history.Op) (bool, state) {
	switch o.Kind {
	case history.Read:
		return !s.known || s.matches(o.Got), s.after(o.Got)
	case history.Take:
		taken := state{known: true, token: o.Token, exact: true, beat: o.Token, newest: o.Token}
		if !s.known {
			return o.Token > o.Seen.Token, taken
		}
		return s.matches(o.Seen) && o.Token > s.newest && o.Token > s.beat, taken
	case history.Renew:
		return renew(s, o)
	case history.Release:
		// A release succeeds even if the lease had already ended.
		if s.known && s.current(o.Token) {
			s.ended, s.exact = true, false
		}
		return true, s
	default: // deleted
		return true, state{known: true, exact: true, newest: s.newest}
	}
}

func renew(s state, o history.Op) (bool, state) {
	switch {
	case o.Answer == history.Lost:
		return !s.known || !s.current(o.Token), s
	case !s.known && o.Answer == history.OK:
		return true, state{known: true, token: o.Token, exact: true, beat: o.Token, moved: true, newest: o.Token}
	case s.known && s.current(o.Token):
		s.moved = true
		return true, s
	default:
		return o.Answer == history.Unknown, s
	}
}

func describe(o history.Op) string {
	out := fmt.Sprintf("%s %s", o.Who, o.Kind)
	switch o.Kind {
	case history.Read:
		out += fmt.Sprintf(" → %+v", o.Got)
	case history.Take:
		out += fmt.Sprintf(" on %+v → token %d", o.Seen, o.Token)
	case history.Renew, history.Release:
		out += fmt.Sprintf(" token %d", o.Token)
	}
	if o.Answer == history.Unknown {
		return out + ", not answered"
	}
	return out + ", " + string(o.Answer)
}
