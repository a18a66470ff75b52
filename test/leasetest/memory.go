package leasetest

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/lease"

	"github.com/hactl/hactl/internal/base/latest"
)

// Memory is a lease.Lock in memory that follows the same rules as the one on etcd. The zero
// value is ready to use.
type Memory struct {
	mu       sync.Mutex
	rev      int64
	rec      lease.Record
	claim    int64 // the nonce of the take that began the lease
	nonces   int64 // how many nonces were used; a restore does not reset it
	restores int
	changed  latest.Change
	// Broken makes the lock break one rule, to show that a test notices.
	Broken Broken
}

// Broken is a rule that a Memory breaks.
type Broken string

// The rules that a Memory can break.
const (
	ReleaseAnybody Broken = "a release ends another's lease"
	TokenReused    Broken = "every lease has the same token"
	QuickReplaces  Broken = "a late quick renewal replaces a newer one"
)

var _ lease.Lock = (*Memory)(nil)

// change runs f with the next revision. f returns whether it changed the record.
func (m *Memory) change(f func(rev int64) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !f(m.rev + 1) {
		return false
	}
	m.rev++
	m.rec.Rev = m.rev
	m.changed.Notify()
	return true
}

func (m *Memory) now() (rec lease.Record, restores int, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rec, m.restores, m.changed.Next()
}

// nonce returns a new nonce. The caller holds mu.
func (m *Memory) nonce() string {
	m.nonces++
	return strconv.FormatInt(m.nonces, 10)
}

// Backup returns a function that brings back the present state of the lock. It adds raise to
// the revisions, changes the store's ID if another is set, and ends every watch.
func (m *Memory) Backup() (restore func(raise int64, another bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rev, rec, claim := m.rev, m.rec, m.claim
	return func(raise int64, another bool) {
		m.change(func(int64) bool {
			m.rev, m.claim = rev+raise, claim
			store := m.rec.Store
			if m.rec = rec; another {
				store++
			}
			m.rec.Store = store
			m.restores++
			return true
		})
	}
}

// Read returns the record.
func (m *Memory) Read(ctx context.Context) (lease.Record, error) {
	rec, _, _ := m.now()
	return rec, ctx.Err()
}

// Watch sends the newest record after each change, until ctx ends or the store is restored.
func (m *Memory) Watch(ctx context.Context, after lease.Record) <-chan lease.Record {
	out := make(chan lease.Record)
	_, began, _ := m.now()
	go func() {
		defer close(out)
		for {
			rec, restores, changed := m.now()
			if restores != began {
				return
			}
			if rec.Rev > after.Rev {
				after = rec
				select {
				case out <- rec:
				case <-ctx.Done():
					return
				}
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// Take writes the claim if the record is still as seen.
func (m *Memory) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var token, claim int64
	var restored bool
	if !m.change(func(rev int64) bool {
		if m.rec.Token != seen.Token || m.rec.Beat != seen.Beat || m.rec.Nonce != seen.Nonce || m.rec.Order != seen.Order {
			return false
		}
		token, restored = rev, rev <= seen.Rev || m.rec.Store != seen.Store
		if m.Broken == TokenReused {
			token = 1
		}
		m.rec.Token, m.rec.Beat, m.rec.Ended, m.rec.Claim, m.rec.Release = token, rev, false, c, lease.Release{}
		m.rec.Nonce, m.rec.ValidFor, m.rec.EndedToken = m.nonce(), 0, 0
		m.claim, claim = m.nonces, m.nonces
		if !m.rec.Paused {
			m.rec.Order, m.rec.MoveTo = 0, ""
		}
		return true
	}) {
		return nil, lease.ErrChanged
	}
	if restored {
		return nil, lease.ErrRestored
	}
	return &held{m: m, store: seen.Store, token: token, claim: claim, beat: token}, nil
}

// Delete deletes the record, as somebody could by hand.
func (m *Memory) Delete() {
	m.change(func(int64) bool {
		m.rec = lease.Record{Store: m.rec.Store}
		return true
	})
}

// Pause orders that nobody holds the lock; Unpause ends the pause.
func (m *Memory) Pause() {
	m.change(func(rev int64) bool { m.rec.Order, m.rec.Paused, m.rec.MoveTo = rev, true, ""; return true })
}

// Unpause deletes every order.
func (m *Memory) Unpause() {
	m.change(func(int64) bool { m.rec.Order, m.rec.Paused, m.rec.MoveTo = 0, false, ""; return true })
}

// Move orders a hand-over.
func (m *Memory) Move(to string) {
	m.change(func(rev int64) bool { m.rec.Order, m.rec.Paused, m.rec.MoveTo = rev, false, to; return true })
}

type held struct {
	m     *Memory
	store uint64 // the store's ID when the lock was taken
	token int64
	claim int64
	beat  int64 // the latest heartbeat of this lease whose writing was answered; m.mu protects it
}

// ours reports whether the lease has not ended. The caller holds m.mu.
func (h *held) ours() bool { return h.m.rec.Token == h.token && h.m.claim == h.claim }

func (h *held) Token() int64 { return h.token }

// Renewal returns a renewal that may arrive at any later time, and more than once.
func (h *held) Renewal(validFor time.Duration) (arrive func(context.Context) error) {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	after, nonce := h.beat, h.m.nonce()
	return func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := lease.ErrLost
		h.m.change(func(rev int64) bool {
			rec := &h.m.rec
			if !h.ours() {
				return false
			}
			writes := validFor == 0 || rec.Beat == after || h.m.Broken == QuickReplaces
			switch {
			case writes:
				rec.Beat, rec.Nonce, rec.ValidFor = rev, nonce, validFor
			case rec.Nonce != nonce: // otherwise a copy of this request has arrived earlier
				h.beat, err = rec.Beat, lease.ErrChanged
				return false
			}
			if h.beat, err = rec.Beat, nil; rec.Store != h.store {
				err = lease.ErrRestored
			}
			return writes
		})
		return err
	}
}

func (h *held) Release(ctx context.Context, r lease.Release) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	h.m.change(func(rev int64) bool {
		if !h.ours() && h.m.Broken != ReleaseAnybody {
			return false
		}
		h.m.rec.Token, h.m.rec.Ended, h.m.rec.EndedToken, h.m.rec.Release = rev, true, h.m.rec.Token, r
		if r.Next != "" {
			h.m.rec.Order, h.m.rec.MoveTo = 0, ""
		}
		return true
	})
	return nil
}
