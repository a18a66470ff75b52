package history

import (
	"encoding/json"
	"time"

	"github.com/hactl/hactl/internal/lease"
)

// Kind is the kind of a call.
type Kind string

// The kinds. Deleted is not a call: a test that deletes the lock's keys by hand adds it to the
// history.
const (
	Read    Kind = "read"
	Take    Kind = "take"
	Renew   Kind = "renew"
	Release Kind = "release"
	Deleted Kind = "deleted"
)

// Answer is the outcome of a call.
type Answer string

// The answers.
const (
	Unknown Answer = ""        // no answer, or an error that leaves open whether the call takes effect
	OK      Answer = "ok"      // the call took effect
	Changed Answer = "changed" // a take or a renewal: the record was no longer as seen
	Lost    Answer = "lost"    // a renewal: the lease has ended
)

// State is the part of a lease.Record that is recorded.
type State struct {
	Token int64  `json:"token"`
	Beat  int64  `json:"beat"`
	Ended bool   `json:"ended,omitempty"`
	ID    string `json:"id,omitempty"` // lease.Claim.ID
}

func stateOf(r lease.Record) State {
	return State{Token: r.Token, Beat: r.Beat, Ended: r.Ended, ID: r.ID}
}

// Op is one call.
type Op struct {
	Who    string // the party's name
	Run    string // the recorder's; one process has one
	N      int64  // the call's number in the run, from 1
	Kind   Kind
	Call   time.Duration // when, on the recorder's clock
	Return time.Duration // when it was answered; 0: never
	Answer Answer
	ID     string // of a take: the claim's ID
	Seen   State  // of a take: the state on which it depends
	Token  int64  // of a renewal, a release, or a successful take
	// ValidFor is the validity that a renewal announces; see lease.Held.
	ValidFor time.Duration
	Got      State  // of a read: the answer
	Err      string // for people
}

// Line is a line of the file: the beginning or the end of an Op.
type Line struct {
	Who    string        `json:"who"`
	Run    string        `json:"run"`
	N      int64         `json:"n"`
	Kind   Kind          `json:"op"`
	At     time.Duration `json:"at"`
	Done   bool          `json:"done,omitempty"`
	Answer Answer        `json:"answer,omitempty"`
	ID     string        `json:"id,omitempty"`
	Seen   *State        `json:"seen,omitempty"`
	Valid  time.Duration `json:"stands,omitempty"`
	Token  int64         `json:"token,omitempty"`
	Got    *State        `json:"got,omitempty"`
	Err    string        `json:"err,omitempty"`
}

// lines returns the lines that are written before and after the call.
func (o Op) lines() (call, done Line) {
	call = Line{Who: o.Who, Run: o.Run, N: o.N, Kind: o.Kind, At: o.Call, ID: o.ID}
	done = Line{Who: o.Who, Run: o.Run, N: o.N, Kind: o.Kind, At: o.Return, Done: true, Answer: o.Answer, Token: o.Token, Err: o.Err}
	switch o.Kind {
	case Take:
		call.Seen = &o.Seen
	case Read:
		if o.Answer == OK {
			done.Got = &o.Got
		}
	case Renew, Release:
		call.Token, call.Valid = o.Token, o.ValidFor
	}
	return call, done
}

func (l Line) encode() []byte {
	b, err := json.Marshal(l)
	if err != nil {
		panic(err) // plain structs: cannot fail
	}
	return append(b, '\n')
}
