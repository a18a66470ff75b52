package lease_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/leasetest"
)

// The model: three electors compete for one lock in memory, in a synctest bubble. The network
// between an elector and the lock delays, loses and repeats messages, and is cut off at times.
// Each party has a clock of its own speed and is frozen at times; the lock is at times
// unavailable, or deleted. The judge checks, by the bubble's clock, that no two parties ever
// work at the same time.

// window is a period of the bubble's time.
type window struct{ from, to time.Duration }

func inWindow(ws []window, now time.Duration) (end time.Duration, in bool) {
	for _, w := range ws {
		if now >= w.from && now < w.to {
			return w.to, true
		}
	}
	return 0, false
}

// world is what all parties share.
type world struct {
	start time.Time
	mem   *leasetest.Memory
	away  []window // the lock does not answer
	judge *judge
	fence bool // a dead man's switch kills the work at the deadline
	deaf  bool // watches never send anything
	loss  int  // one in this many answers is lost
	cfg   lease.Config

	restoredAlike atomic.Bool // a backup was restored, and the store kept its ID

	mu    sync.Mutex
	takes []sentTake
}

// sentTake is a take, with a backup from the moment at which it was sent.
type sentTake struct {
	restore func(raise int64, another bool)
	arrive  func() // one more copy, whose answer nobody awaits
}

// anyTake returns one of the takes that have been sent, if there is one.
func (w *world) anyTake(rng *rand.Rand) (sentTake, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.takes) == 0 {
		return sentTake{}, false
	}
	return w.takes[rng.IntN(len(w.takes))], true
}

func (w *world) now() time.Duration { return time.Since(w.start) }

// party is one candidate with its host.
type party struct {
	w      *world
	name   string
	rate   float64 // seconds of its clock per second of the bubble's
	offset time.Duration
	frozen []window // the elector's process does not run
	cut    []window // no network

	suspends bool // at the deadline its work is suspended, not killed
	elector  *lease.Elector

	mu  sync.Mutex
	rng *rand.Rand
}

func (p *party) intn(n int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rng.IntN(n)
}

// delay returns a mostly short and sometimes long delay.
func (p *party) delay() time.Duration {
	switch n := p.intn(100); {
	case n < 70 || p.w.now() > chaos:
		return time.Duration(p.intn(5)) * time.Millisecond
	case n < 95:
		return time.Duration(p.intn(300)) * time.Millisecond
	default:
		return time.Duration(p.intn(4000)) * time.Millisecond
	}
}

// thaw blocks while the process is frozen. It is called wherever a frozen process would stop.
func (p *party) thaw() {
	for {
		end, in := inWindow(p.frozen, p.w.now())
		if !in {
			return
		}
		time.Sleep(end - p.w.now())
	}
}

func (p *party) own() time.Duration { return p.offset + time.Duration(float64(p.w.now())*p.rate) }

// Now reads the party's clock; a frozen process does so only after it has thawed.
func (p *party) Now() time.Duration {
	p.thaw()
	return p.own()
}

// At is lease.Clock.At by the party's clock. It does not fire while the process is frozen.
func (p *party) At(t time.Duration) (<-chan struct{}, func()) {
	fired, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		if p.sleepUntil(t, stopped) {
			p.thaw()
			close(fired)
		}
	}()
	return fired, sync.OnceFunc(func() { close(stopped) })
}

// sleepUntil waits by the party's clock, even while the process is frozen, as the dead man's
// switch does.
func (p *party) sleepUntil(t time.Duration, stopped <-chan struct{}) bool {
	for {
		left := t - p.own()
		if left <= 0 {
			return true
		}
		select {
		case <-time.After(time.Duration(float64(left)/p.rate) + time.Nanosecond):
		case <-stopped:
			return false
		}
	}
}

// leave is a Config.Delay that sometimes leaves the lock to others, and takes a while to
// answer.
func (p *party) leave(context.Context, lease.Record) time.Duration {
	time.Sleep(p.delay())
	p.thaw()
	return time.Duration(p.intn(3)) * 100 * time.Millisecond
}

var errLink = errors.New("no answer")

// send carries a request to the lock and its answer back. The request may arrive twice, and
// after the sender has given up.
func send[T any](ctx context.Context, p *party, f func() (T, error)) (T, error) {
	p.thaw()
	type answer struct {
		v   T
		err error
	}
	got := make(chan answer, 2)
	copies := 1
	if p.intn(10) == 0 {
		copies = 2
	}
	for range copies {
		there, back, lost := p.delay(), p.delay(), p.w.now() < chaos && p.intn(p.w.loss) == 0
		go func() {
			if _, in := inWindow(p.cut, p.w.now()); in {
				return
			}
			time.Sleep(there)
			if end, in := inWindow(p.w.away, p.w.now()); in {
				if p.coin() {
					return // lost with the old leader
				}
				time.Sleep(end - p.w.now()) // waits for the new leader
			}
			v, err := f()
			time.Sleep(back)
			if _, in := inWindow(p.cut, p.w.now()); !in && !lost {
				got <- answer{v, err}
			}
		}()
	}
	select {
	case a := <-got:
		p.thaw()
		return a.v, a.err
	case <-ctx.Done():
		p.thaw()
		var zero T
		return zero, errLink
	}
}

func (p *party) coin() bool { return p.intn(2) == 0 }

// link is the party's lease.Lock.
type link struct{ p *party }

func (l link) Read(ctx context.Context) (lease.Record, error) {
	return send(ctx, l.p, func() (lease.Record, error) { return l.p.w.mem.Read(context.Background()) })
}

func (l link) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	w := l.p.w
	w.mu.Lock()
	w.takes = append(w.takes, sentTake{w.mem.Backup(), func() { _, _ = w.mem.Take(context.Background(), seen, c) }})
	w.mu.Unlock()
	var first sync.Mutex
	var won lease.Held
	h, err := send(ctx, l.p, func() (lease.Held, error) {
		first.Lock()
		defer first.Unlock()
		if won != nil { // a repeated request finds the claim of the first one
			return won, nil
		}
		h, err := w.mem.Take(context.Background(), seen, c)
		if err == nil {
			won = h
		}
		return h, err
	})
	if err != nil {
		return nil, err
	}
	return heldLink{l.p, h}, nil
}

func (l link) Watch(ctx context.Context, after lease.Record) <-chan lease.Record {
	out := make(chan lease.Record)
	go func() {
		defer close(out)
		if l.p.w.deaf {
			<-ctx.Done()
			return
		}
		inner, cancel := context.WithCancel(ctx)
		defer cancel()
		for rec := range l.p.w.mem.Watch(inner, after) {
			time.Sleep(l.p.delay())
			if _, in := inWindow(l.p.cut, l.p.w.now()); in {
				if l.p.coin() {
					return // the stream breaks
				}
				<-ctx.Done() // or hangs
				return
			}
			l.p.thaw()
			select {
			case out <- rec:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

type heldLink struct {
	p *party
	h lease.Held
}

func (h heldLink) Token() int64 { return h.h.Token() }

func (h heldLink) Renewal(validFor time.Duration) func(context.Context) error {
	arrive, restored := h.h.Renewal(validFor), h.p.w.restoredAlike.Load()
	return func(ctx context.Context) error {
		_, err := send(ctx, h.p, func() (struct{}, error) {
			if validFor != 0 && restored != h.p.w.restoredAlike.Load() {
				return struct{}{}, errLink // see restoreOnceKnown
			}
			return struct{}{}, arrive(context.Background())
		})
		return err
	}
}

func (h heldLink) Release(ctx context.Context, r lease.Release) error {
	_, err := send(ctx, h.p, func() (struct{}, error) { return struct{}{}, h.h.Release(context.Background(), r) })
	return err
}

// lead is the work. It takes up to the stop time to stop, unless the dead man's switch kills
// it.
func (p *party) lead(ctx context.Context, term *lease.Term) error {
	dead := make(chan struct{})
	var mu sync.Mutex
	ended := false
	end := func(how string) {
		mu.Lock()
		defer mu.Unlock()
		if !ended {
			ended = true
			p.w.judge.end(p, term.Token(), how)
			close(dead)
		}
	}
	suspend := func(suspended bool) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case ended:
		case suspended:
			p.w.judge.end(p, term.Token(), "suspended")
		default:
			p.w.judge.resume(p, term.Token())
		}
	}
	if d, _ := term.Deadline(); p.w.fence && p.own() >= d {
		return nil // the supervisor refuses to start it
	}
	p.w.judge.begin(p, term.Token())
	returned := make(chan struct{})
	defer close(returned)
	if p.w.fence {
		go p.supervisor(term, returned, end, suspend)
	}
	var life <-chan time.Time
	if p.intn(4) == 0 {
		life = time.After(time.Duration(p.intn(20_000)) * time.Millisecond)
	}
	select {
	case <-ctx.Done():
	case <-dead:
		return &lease.Yield{Reason: "killed"}
	case <-life:
		end("by itself")
		return &lease.Yield{Reason: "crashed"}
	}
	p.thaw()
	took := p.w.cfg.StopTime
	if p.coin() {
		took = time.Duration(p.intn(int(took)))
	}
	if !errors.Is(context.Cause(ctx), lease.ErrLost) && p.coin() {
		took = time.Duration(p.intn(3000)) * time.Millisecond // no hurry, unless time runs out
	}
	timer, stopTimer := p.At(p.Now() + took)
	defer stopTimer()
	select {
	case <-timer:
	case <-dead:
	case <-term.Lost():
		if !errors.Is(context.Cause(ctx), lease.ErrLost) {
			kill, stopKill := p.At(p.Now() + p.w.cfg.StopTime)
			defer stopKill()
			select {
			case <-kill:
			case <-dead:
			case <-timer:
			}
		} else {
			select {
			case <-timer:
			case <-dead:
			}
		}
	}
	end("stopped")
	return nil
}

// supervisor is the dead man's switch. It keeps running while the elector is frozen. At the deadline
// it kills the work or, with Config.Suspends, suspends it until the lease is extended.
func (p *party) supervisor(term *lease.Term, returned <-chan struct{}, end func(string), suspend func(bool)) {
	suspended := false
	for {
		d, changed := term.Deadline()
		if suspended && p.own() < d {
			suspended = false
			suspend(false)
		}
		if suspended {
			select {
			case <-changed:
				continue
			case <-returned:
				return
			}
		}
		stopped := make(chan struct{})
		stop := sync.OnceFunc(func() { close(stopped) })
		fired := make(chan struct{})
		go func() {
			if p.sleepUntil(d, stopped) {
				close(fired)
			}
		}()
		select {
		case <-fired:
			if !p.suspends {
				end("killed by the guard")
				return
			}
			suspended = true
			suspend(true)
		case <-changed:
			stop()
		case <-returned:
			stop()
			return
		}
	}
}

// judge checks that no two parties work at once, and that tokens only grow.
type judge struct {
	w      *world
	mu     sync.Mutex
	now    map[string]int64 // who is working, with which token
	last   int64
	back   bool // tokens may be smaller than the last
	terms  int
	faults []string
	trace  []string
}

func (j *judge) note(format string, args ...any) {
	j.trace = append(j.trace, fmt.Sprintf("%10v ", j.w.now().Round(100*time.Microsecond))+fmt.Sprintf(format, args...))
}

func (j *judge) event(what string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.note("%s", what)
}

// tokensWentBack makes the judge accept smaller tokens from now on.
func (j *judge) tokensWentBack() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.back = true
}

func (j *judge) begin(p *party, token int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.note("%s begins, token %d", p.name, token)
	j.checkAlone(p)
	if token <= j.last && !j.back {
		j.faults = append(j.faults, fmt.Sprintf("%s began with token %d after %d", p.name, token, j.last))
	}
	j.last = token
	j.terms++
	j.now[p.name] = token
}

// resume lets suspended work continue.
func (j *judge) resume(p *party, token int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.note("%s continues, token %d", p.name, token)
	j.checkAlone(p)
	j.now[p.name] = token
}

// checkAlone records a fault if somebody else is working when p begins. The caller holds mu.
func (j *judge) checkAlone(p *party) {
	if len(j.now) > 0 {
		j.faults = append(j.faults, fmt.Sprintf("%s began while %v worked", p.name, j.now))
	}
}

func (j *judge) end(p *party, token int64, how string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.note("%s ends, token %d, %s", p.name, token, how)
	delete(j.now, p.name)
}

func (j *judge) verdict() (faults []string, working bool, terms int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.faults), len(j.now) > 0, j.terms
}

func (j *judge) story() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.trace, "\n")
}
