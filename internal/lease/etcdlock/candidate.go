package etcdlock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/base/sleep"
)

// presenceTTL is how long a dead candidate remains listed. etcd's own minimum is
// ceil(1.5·election timeout): 2 s with its defaults.
const presenceTTL = 10 * time.Second

// Candidate is the entry of a process that campaigns for a singleton. The lock's safety does not
// depend on the entry, which shows people who is waiting, prevents two processes from using one name, and
// lets candidates leave the lock to a better candidate.
type Candidate struct {
	Name     string    `json:"name"`
	Address  string    `json:"address,omitempty"`
	ID       string    `json:"id"` // unique to the process
	Priority int       `json:"priority"`
	Held     int       `json:"held"` // how many singletons its name holds, including this one; may be some seconds old
	Since    time.Time `json:"since"`
	// Host, PID and Start identify the process, so that others on the same host can tell
	// whether it is still alive.
	Host  string `json:"host,omitempty"`
	PID   int    `json:"pid,omitempty"`
	Start uint64 `json:"start,omitempty"`
}

// NameTakenError is returned to a candidate whose name another process uses.
type NameTakenError struct {
	Singleton string
	By        Candidate
}

func (e *NameTakenError) Error() string {
	return fmt.Sprintf("the name %q is taken for %s: by the process at %s (pid %d), since %s",
		e.By.Name, e.Singleton, e.By.Address, e.By.PID, e.By.Since.Format(time.RFC3339))
}

// Presence keeps a Candidate in the list.
type Presence struct {
	l     *Lock
	c     Candidate
	alive func(Candidate) bool
	lease int64
	held  atomic.Int32
}

// SetHeld sets how many singletons the candidate's name holds. If that changed, the next
// refresh writes the number, within 3.3 s.
func (p *Presence) SetHeld(n int) { p.held.Store(int32(n)) }

// entry returns the candidate as it should be listed.
func (p *Presence) entry() Candidate {
	c := p.c
	c.Held = int(p.held.Load())
	return c
}

// withdrawTimeout limits how long a candidate may take to delete its entry when it ends.
const withdrawTimeout = time.Second

// Register adds c to the list of candidates. If the name is listed already, the outcome depends on who uses
// the name: on this host Register calls alive, and replaces the entry of a dead process; for a process on
// another host it waits until the entry has expired. If the other process is alive, it returns a
// *NameTakenError.
func (l *Lock) Register(ctx context.Context, c Candidate, alive func(Candidate) bool) (*Presence, error) {
	p := &Presence{l: l, c: c, alive: alive}
	deadline := time.Now().Add(presenceTTL + presenceTTL/2)
	logged := false
	for {
		other, err := p.register(ctx)
		switch {
		case err != nil: // the entry may have been written all the same
			_ = p.Withdraw(context.WithoutCancel(ctx)) // if this fails, the entry expires
			return nil, err
		case other == nil:
			return p, nil
		}
		sameHost := c.Host != "" && other.Host == c.Host
		if sameHost || time.Now().After(deadline) {
			return nil, errors.Join(&NameTakenError{Singleton: l.name, By: *other}, p.Withdraw(ctx))
		}
		if !logged {
			logged = true
			l.c.log.Info("the name is taken by a process on another host; if that is dead, its entry expires within 10 s",
				"holder", c.Name, "address", other.Address, "pid", other.PID)
		}
		if !sleep.For(ctx, 500*time.Millisecond) {
			return nil, errors.Join(ctx.Err(), &NameTakenError{Singleton: l.name, By: *other})
		}
	}
}

// register tries once. It returns the other candidate that uses the name, if there is one.
func (p *Presence) register(ctx context.Context) (*Candidate, error) {
	if err := p.grant(ctx); err != nil {
		return nil, err
	}
	key := p.l.key(keyWaiting + p.c.Name)
	rev, again := int64(0), false
	for {
		write := put(key, mustJSON(p.entry()))
		write.GetRequestPut().Lease = p.lease
		resp, err := p.l.c.txn(ctx, withRetry, &etcdserverpb.TxnRequest{
			Compare: []*etcdserverpb.Compare{p.l.modIs(keyWaiting+p.c.Name, rev)},
			Success: []*etcdserverpb.RequestOp{write},
			Failure: []*etcdserverpb.RequestOp{get(key)},
		})
		if leaseLost(err) && !again {
			// Waiting for the other entry to expire took longer than our own lease lives.
			again, p.lease = true, 0
			if err := p.grant(ctx); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("etcd: enlist %s: %w", p.c.Name, err)
		}
		if resp.Succeeded {
			return nil, nil
		}
		kvs := p.l.keyValues(resp)
		rev = 0
		if len(kvs) == 1 {
			other, ok := parseCandidate(kvs[0])
			if ok && other.ID != p.c.ID && p.mayBeAlive(other) {
				return &other, nil
			}
			rev = kvs[0].ModRevision // replace this entry: it is ours, unreadable, or left by a dead process
		}
	}
}

// mayBeAlive reports whether another candidate's process may still run. Only a process on this host can be known to be dead.
func (p *Presence) mayBeAlive(other Candidate) bool {
	return other.Host != p.c.Host || p.alive == nil || p.alive(other)
}

func parseCandidate(kv *mvccpb.KeyValue) (Candidate, bool) {
	var c Candidate
	err := json.Unmarshal(kv.Value, &c)
	return c, err == nil && c.ID != ""
}

func (p *Presence) grant(ctx context.Context) error {
	if p.lease != 0 {
		return nil
	}
	resp, err := ask(ctx, p.l.c, noRetry, func(ctx context.Context, ep *endpoint) (*etcdserverpb.LeaseGrantResponse, error) {
		return ep.lease.LeaseGrant(ctx, &etcdserverpb.LeaseGrantRequest{TTL: int64(presenceTTL / time.Second)})
	})
	if err != nil {
		return fmt.Errorf("etcd: lease for %s: %w", p.c.Name, err)
	}
	p.lease = resp.ID
	return nil
}

// Run keeps the entry alive until ctx ends, and writes it again when it was lost or has
// changed. It returns a *NameTakenError if another process has taken the name.
func (p *Presence) Run(ctx context.Context) error {
	for range sleep.Ticks(ctx, presenceTTL/3) {
		call, cancel := context.WithTimeout(ctx, presenceTTL/3)
		err := p.refresh(call)
		cancel()
		var taken *NameTakenError
		switch {
		case errors.As(err, &taken):
			return err
		case err != nil && ctx.Err() == nil:
			p.l.c.log.Debug("the candidate's entry could not be refreshed", "unit", p.l.name, "err", err)
		}
	}
	return nil
}

func (p *Presence) refresh(ctx context.Context) error {
	ttl, err := ask(ctx, p.l.c, noRetry, func(ctx context.Context, ep *endpoint) (int64, error) {
		stream, err := ep.lease.LeaseKeepAlive(ctx)
		if err != nil {
			return 0, err
		}
		if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: p.lease}); err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		resp, err := stream.Recv()
		if err != nil {
			return 0, err
		}
		return resp.TTL, nil
	})
	if err != nil {
		return err
	}
	if ttl > 0 {
		there, err := p.listed(ctx)
		if err != nil || there {
			return err
		}
	} else {
		p.lease = 0 // etcd's lease has expired, or was revoked
	}
	other, err := p.register(ctx)
	if err == nil && other != nil {
		return &NameTakenError{Singleton: p.l.name, By: *other}
	}
	return err
}

// listed reports whether the entry exists, is ours, and is up to date. The key can be deleted
// while its lease is still alive.
func (p *Presence) listed(ctx context.Context) (bool, error) {
	resp, err := p.l.c.get(ctx, &etcdserverpb.RangeRequest{Key: p.l.key(keyWaiting + p.c.Name)})
	if err != nil {
		return false, fmt.Errorf("etcd: look for %s: %w", p.c.Name, err)
	}
	if len(resp.Kvs) == 0 {
		return false, nil
	}
	c, ok := parseCandidate(resp.Kvs[0])
	return ok && c.ID == p.c.ID && c.Held == p.entry().Held, nil
}

// Withdraw deletes the entry. It gives up after withdrawTimeout.
func (p *Presence) Withdraw(ctx context.Context) error {
	if p.lease == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()
	_, err := ask(ctx, p.l.c, withRetry, func(ctx context.Context, ep *endpoint) (*etcdserverpb.LeaseRevokeResponse, error) {
		return ep.lease.LeaseRevoke(ctx, &etcdserverpb.LeaseRevokeRequest{ID: p.lease})
	})
	if err != nil && !leaseLost(err) { // an earlier attempt may have succeeded without an answer
		return fmt.Errorf("etcd: withdraw %s: %w", p.c.Name, err)
	}
	p.lease = 0
	return nil
}
