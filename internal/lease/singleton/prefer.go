package singleton

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

const (
	// preferEvery is how often the list of singletons is read. One etcd member answers alone,
	// because the list may be slightly out of date.
	preferEvery = 5 * time.Second
	// preferRounds is how many times in a row a better candidate must be listed before the
	// holder hands over to it.
	preferRounds = 3
	// DefaultPreferAfter is how old a lease must be before the lock is handed to a candidate
	// with a higher priority. Without this minimum, a singleton that a person has moved would go back at
	// once, and a singleton that the preferred host cannot run would go back and forth.
	DefaultPreferAfter = 5 * time.Minute
)

// preference decides whether to hand over to a candidate with a higher priority.
type preference struct {
	key, me  string
	priority int
	after    time.Duration // how old a lease must be
	token    int64         // of our own current lease
	since    time.Duration // when that token was first seen
	better   string        // the better candidate in the last list
	rounds   int           // for how many lists in a row
}

// handOverTo is called with each list, and with this candidate's own token (0: none). It returns
// the candidate to hand over to, if any: one with a higher priority that was in the last
// preferRounds lists, once the lease is old enough.
func (p *preference) handOverTo(infos []etcdlock.Info, token int64, now time.Duration) string {
	if token != p.token {
		p.token, p.since = token, now
	}
	best, top := "", p.priority
	for _, i := range infos {
		if i.Name != p.key || i.Holder != p.me || i.MoveTo != "" || i.Paused {
			continue
		}
		for _, c := range i.Waiting {
			if c.Priority > top {
				best, top = c.Name, c.Priority
			}
		}
	}
	if best == "" || best != p.better {
		p.better, p.rounds = best, 0
	}
	if best == "" {
		return ""
	}
	p.rounds++
	if p.rounds < preferRounds || token == 0 || now-p.since < p.after {
		return ""
	}
	p.rounds = 0
	return best
}

// followList reads the list of singletons regularly. It counts how many this candidate's name
// holds, for Spread and for the candidate's entry, and hands over to a preferred candidate.
func (r *Runtime) followList(ctx context.Context, presence *etcdlock.Presence) {
	p := preference{
		key: r.cfg.Lock.Name(), me: r.cfg.Candidate.Name, priority: r.cfg.Candidate.Priority, after: r.cfg.PreferAfter,
	}
	for range sleep.Rounds(ctx, preferEvery) {
		call, cancel := context.WithTimeout(ctx, preferEvery)
		infos, err := r.cfg.Spread.list(call, true)
		if err == nil {
			presence.SetHeld(r.cfg.Spread.count(infos))
			s, _ := r.cfg.Elector.Status()
			if to := p.handOverTo(infos, s.Token, r.cfg.Elector.Config().Clock.Now()); to != "" && s.Role == lease.Holding {
				r.cfg.Logger.Info("a preferred candidate waits", "holder", to)
				if err := r.cfg.Lock.Move(call, to, "preference of "+p.me); err != nil {
					r.cfg.Logger.Warn("the hand-over could not be ordered", "err", err)
				}
			}
		}
		cancel()
	}
}
