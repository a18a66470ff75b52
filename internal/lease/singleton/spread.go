package singleton

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

const (
	// SpreadStep is how long a candidate leaves a free lock to each candidate whose turn comes
	// first. Taking the lock needs two round trips.
	SpreadStep = 100 * time.Millisecond
	// maxSpreadSteps limits the delay, because the candidates whose turn comes first may all be
	// dead.
	maxSpreadSteps = 3
)

// Spread distributes the singletons over the candidates. Before a candidate takes a lock that
// any candidate may take, Spread reads who holds what, and finds out whose turn has come. The
// lock's safety does not depend on Spread. The method Delay is for lease.Config.Delay.
type Spread struct {
	client  *etcdlock.Client
	key, me string
	clock   lease.Clock
	step    time.Duration

	mu    sync.Mutex
	beats beats
	held  int // how many singletons our name held when last counted
}

// NewSpread returns the Spread of the candidate me for lock.
func NewSpread(client *etcdlock.Client, lock *etcdlock.Lock, me string) *Spread {
	return &Spread{client: client, key: lock.Name(), me: me, clock: lease.Boottime{}, step: SpreadStep, beats: beats{}}
}

// Delay returns how long to leave the lock to the candidates whose turn comes first. It waits
// for the list of singletons for half a step at most. Without the list, the delay follows from
// how many singletons we held at the last count, or is 0 if the last holder died.
func (s *Spread) Delay(ctx context.Context, rec lease.Record) time.Duration {
	call, cancel := context.WithTimeout(ctx, s.step/2)
	defer cancel()
	before := 0
	switch infos, err := s.list(call, false); {
	case err == nil:
		before = turn(s.clearDeadHolders(infos, rec), s.key, s.me)
	case rec.Ended:
		s.mu.Lock()
		before = s.held
		s.mu.Unlock()
	}
	return time.Duration(min(before, maxSpreadSteps)) * s.step
}

// list reads all singletons below etcdlock.Root, and this one even if it lies elsewhere.
func (s *Spread) list(ctx context.Context, serializable bool) ([]etcdlock.Info, error) {
	infos, err := etcdlock.List(ctx, s.client, serializable)
	if err != nil || slices.ContainsFunc(infos, func(i etcdlock.Info) bool { return i.Name == s.key }) {
		return infos, err
	}
	own, err := etcdlock.Get(ctx, s.client, s.key, serializable)
	return append(infos, own), err
}

// count returns how many singletons our name holds.
func (s *Spread) count(infos []etcdlock.Info) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	s.held = 0
	for _, i := range infos {
		if i.Holder == s.me && s.beats.alive(i, now) {
			s.held++
		}
	}
	return s.held
}

// clearDeadHolders removes the holder of our lock, which is free according to rec, and all other
// holders that are dead.
func (s *Spread) clearDeadHolders(infos []etcdlock.Info, rec lease.Record) []etcdlock.Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	for n := range infos {
		i := &infos[n]
		if i.Holder == "" {
			continue
		}
		if alive := s.beats.alive(*i, now); i.Name == s.key || !alive || outlived(*i, rec) {
			i.Holder, i.Last = "", i.Holder
		}
	}
	return infos
}

// outlived reports whether i's holder must be dead, too: rec's holder has expired, although it
// renewed later than i's. So one list is enough to recognise all singletons of a dead host.
func outlived(i etcdlock.Info, rec lease.Record) bool {
	return rec.Token != 0 && !rec.Ended && i.Rev < rec.Beat && i.TTL <= rec.TTL
}

// beats is the last renewal seen of each singleton.
type beats map[string]beat

// beat is a singleton's latest renewal, and when it was first seen.
type beat struct {
	rev int64
	at  time.Duration
	low int64 // a smaller revision that was seen after rev; 0: none
}

// alive reports whether the singleton's holder still renews. Its record alone does not tell: if
// the holder dies and nobody takes over, the record stays for ever.
func (b beats) alive(i etcdlock.Info, now time.Duration) bool {
	old, ok := b[i.Name]
	// A list may be older than the last one. But if several in a row have smaller revisions,
	// and these grow, etcd was restored.
	restored := old.low > 0 && old.low < i.Beat && i.Beat < old.rev
	if ok && i.Beat <= old.rev && !restored {
		old.low = 0
		if i.Beat < old.rev {
			old.low = i.Beat
		}
		b[i.Name] = old
		return now-old.at <= i.TTL
	}
	b[i.Name] = beat{rev: i.Beat, at: now}
	return true
}
