package lease

import (
	"cmp"
	"context"
	"time"
)

// Lock holds at most one candidate's claim at a time. Package etcdlock implements it on etcd,
// leasetest in memory.
type Lock interface {
	// Read returns the record as it is now (linearizable).
	Read(ctx context.Context) (Record, error)
	// Watch sends the records that are newer than after. It may skip some that were replaced
	// meanwhile. It closes the channel when ctx ends or the watch breaks.
	Watch(ctx context.Context, after Record) <-chan Record
	// Take writes the claim in one step, provided that the record's Token, Beat, Nonce and Order
	// are still those of seen. If they are not, it returns ErrChanged. If it has written the claim
	// to a store that was restored since, as far as can be told, it returns ErrRestored. After any
	// other error the claim may or may not have been written; a later Read tells.
	Take(ctx context.Context, seen Record, c Claim) (Held, error)
}

// Held is a lock that this candidate has taken.
type Held interface {
	// Token is the lease's fencing token: greater than every earlier lease's.
	Token() int64
	// Renewal returns a function that writes the next heartbeat. The heartbeat announces that the
	// lease is valid for validFor; 0 means the claim's TTL. send returns:
	//
	//   - nil if the heartbeat was written;
	//   - ErrLost if the lease has ended;
	//   - ErrChanged, and writes nothing, if validFor is not 0 and the store has a heartbeat that was
	//     not yet known when Renewal was called. This must hold however late send runs or its request
	//     arrives: otherwise a stale short renewal could cut a longer renewal that the holder relies on;
	//   - ErrRestored, instead of nil, if the store has lost data since the lock was taken;
	//   - any other error if it is unknown whether the heartbeat was written.
	Renewal(validFor time.Duration) (send func(context.Context) error)
	// Release ends the lease. The work must have stopped. It returns nil even if the lease was no
	// longer ours.
	Release(ctx context.Context, r Release) error
}

// Claim is what a candidate writes when it takes the lock.
type Claim struct {
	ID       string        // unique to this elector's run: the elector recognises its own claim when the answer to Take was lost
	Holder   string        // the candidate's name
	Address  string        // where the candidate is, for people
	Priority int           // the candidate's priority
	TTL      time.Duration // how long the lease is valid without a renewal
	// LockDelay is how much longer than the TTL others wait if the end of the work was not
	// confirmed: how long it may go on when nothing controls it any more.
	LockDelay time.Duration
}

// Release is what a holder writes when it ends its lease.
type Release struct {
	Next   string // the candidate that should take first; empty: any
	Reason string
}

// Record is the state of the lock at one revision of the store.
type Record struct {
	Rev   int64 // the store's revision; it only grows, except by a restore
	Token int64 // of the current lease, or the revision of its release if Ended; 0: never taken, or the record was deleted
	Beat  int64 // the revision of the latest take or renewal
	Order int64 // changes with every order

	// A store that was restored from a backup uses revisions again. These fields tell, as far
	// as possible, whether that happened.
	Store uint64 // the store's ID; most restores change it
	Epoch uint64 // the term of the store's own leader; it only grows, except by a restore
	Nonce string // unique to the latest take or renewal, even across restores

	ValidFor time.Duration // how long the lease is valid after Beat, if that is less than the claim's TTL; else 0

	Ended      bool  // the holder released the lock
	Claim            // of the current or last lease
	Release          // valid when Ended
	EndedToken int64 // of the lease that was released; 0 unless Ended

	Paused bool   // an order: nobody may hold the lock
	MoveTo string // an order: hand over to this candidate; empty: none
}

// free reports whether the lock was never taken, or was released.
func (r Record) free() bool { return r.Token == 0 || r.Ended }

// taken returns the record as it is after c has been written, with that token.
func (r Record) taken(token int64, c Claim) Record {
	r.Rev, r.Token, r.Beat, r.Nonce, r.ValidFor = token, token, token, "", 0
	r.Ended, r.EndedToken, r.Claim, r.Release, r.Order, r.MoveTo = false, 0, c, Release{}, 0, ""
	return r
}

// Forgets reports whether the store has lost data that old, an earlier answer, contained:
// somebody deleted the record, or restored the store from a backup.
func (r Record) Forgets(old Record) bool {
	return r.Token < old.Token || r.lastLease() < old.lastLease() || r.Beat < old.Beat ||
		r.Rev < old.Rev || r.Epoch < old.Epoch || r.Store != old.Store
}

// lastLease is the token of the latest lease. Unlike Token, it does not grow when an old lease is
// released in a restored store.
func (r Record) lastLease() int64 { return cmp.Or(r.EndedToken, r.Token) }
