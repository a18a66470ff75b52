package probe

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/lb/pool"
)

// Check checks a backend once. If fresh is set it uses a new connection, which also tests
// whether the backend accepts. It should return when ctx ends, but a Prober does not rely on
// that.
type Check func(ctx context.Context, fresh bool) Result

// Result is the result of a check.
type Result struct {
	Answer   pool.Answer
	Why      string        // in words
	Phase    pool.Phase    // of its start
	Stuck    bool          // it says that its etcd does not answer
	Stopping bool          // it says that it shuts down
	Lost     bool          // TCP had to send a packet again
	Took     time.Duration // from the start to the answer
	// Verified says that a server with a valid certificate has answered, and Generation is the cluster ID
	// in that certificate, if it has one.
	Verified   bool
	Generation string
}

// Config configures a Prober. Check and Report are required.
type Config struct {
	Check  Check
	Report func(Result)  // called in Run's goroutine, one result at a time
	Every  time.Duration // between the starts of two probes; default 500ms, shortened at random by up to a tenth
	// Timeout is after how long a probe has failed; default 1s. A slow backend gets more time:
	// slowFactor times its slowest recent answer, but at most maxTimeouts times Timeout.
	// Otherwise an overloaded machine would seem to hang, and cutting its connections would add
	// to its load.
	Timeout time.Duration
	// Since synchronises the probers of a process: those with the same value probe at the same
	// moments, so that the process wakes up only once for all of them. Default: now.
	Since time.Time
	// FreshEvery is how many probes use the same connection, which saves the backend a TLS
	// handshake for each probe; default 60.
	FreshEvery int
	Close      func() // called when Run ends; may be nil
	// Hangs makes a frozen backend known before Timeout. It is called while a healthy backend
	// answers neither a probe nor Alive, with the time since the probe, and returns true if it
	// need not be called again. Alive asks whether the backend does anything at all; any answer
	// will do. Both may be nil.
	Hangs func(silent time.Duration) bool
	Alive Check
	// Serves reports whether the backend has served others during a probe that it did not answer. Then it
	// was only slow, and gets more time. May be nil.
	Serves func(Result) bool
}

// These say how far Config.Timeout adapts to slow answers.
const (
	recentAnswers = 10 // 5s at the default interval
	slowFactor    = 4
	maxTimeouts   = 5
)

// lateBy is how late a Prober's own timer may fire before it ignores the probes that are under
// way.
const lateBy = 250 * time.Millisecond

// kickPause is the shortest time between two probes caused by Kick.
const kickPause = 100 * time.Millisecond

// nudgeAfter is how long there must have been no Nudge for the next one to count.
const nudgeAfter = 2 * time.Second

// Prober probes one backend until its Run ends.
type Prober struct {
	cfg    Config
	kick   chan struct{}
	factor atomic.Int64 // multiplies Every
	nudged atomic.Int64 // from when a Nudge counts again, as a time since Config.Since

	running sync.Mutex                   // held by Run
	recent  [recentAnswers]time.Duration // how long the last answers took; only Run uses it
	answers int
	good    int // how many of the last answers were OK, without a break

	followingUp atomic.Bool // see followUp
}

// New returns a prober. It starts nothing.
func New(cfg Config) *Prober {
	cfg.Every = cmp.Or(cfg.Every, 500*time.Millisecond)
	cfg.Timeout = cmp.Or(cfg.Timeout, time.Second)
	cfg.FreshEvery = cmp.Or(cfg.FreshEvery, 60)
	if cfg.Since.IsZero() {
		cfg.Since = time.Now()
	}
	p := &Prober{cfg: cfg, kick: make(chan struct{}, 1)}
	p.factor.Store(1)
	return p
}

// Kick causes a probe at once, over a new connection. It never blocks.
func (p *Prober) Kick() {
	latest.Wake(p.kick)
}

// Nudge is Kick for a sign that overload would explain, and does nothing if another one came shortly before.
// Otherwise each slow connection would cost a starved backend another handshake, and another check.
func (p *Prober) Nudge() {
	now := int64(time.Since(p.cfg.Since))
	if quiet := p.nudged.Swap(now + int64(nudgeAfter)); now >= quiet {
		p.Kick()
	}
}

// Slow multiplies the configured interval by factor.
func (p *Prober) Slow(factor int) { p.factor.Store(int64(max(1, factor))) }

// attempt is a probe that is under way.
type attempt struct {
	start        time.Time
	timeout      time.Duration
	silenceLimit time.Duration // see followUp; 0: none
	cancel       context.CancelFunc
}

// outcome is the result of an attempt.
type outcome struct {
	of *attempt
	Result
}

// Run probes until ctx ends. If another Run has not returned yet, it waits for that. It does
// not wait for checks that ignore their context.
func (p *Prober) Run(ctx context.Context) {
	p.running.Lock() // if a backend returns to the list at once, the last Run may still be ending
	defer p.running.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if p.cfg.Close != nil {
		defer p.cfg.Close()
	}
	var (
		outcomes = make(chan outcome)
		underWay = map[*attempt]bool{}
		count    int
		kicked   time.Time
		timer    = time.NewTimer(0)
		due      = time.Now()
	)
	defer timer.Stop()
	begin := func(fresh bool) {
		timeout := p.timeout()
		limited, cancel := context.WithTimeout(ctx, timeout)
		a := &attempt{start: time.Now(), timeout: timeout, silenceLimit: p.silenceLimit(), cancel: cancel}
		underWay[a] = true
		go p.probe(limited, ctx, a, fresh, outcomes)
	}
	for {
		var (
			ended outcome
			kick  bool
		)
		select {
		case <-ctx.Done():
		case ended = <-outcomes:
		case <-p.kick:
			kick = true
		case <-timer.C:
		}
		if ctx.Err() != nil { // it has cut the probes short, which says nothing about the backend
			return
		}
		now := time.Now()
		if now.Sub(due) > lateBy {
			for a := range underWay {
				a.cancel()
			}
			clear(underWay)
		}
		if underWay[ended.of] {
			delete(underWay, ended.of)
			p.settle(ended.Result, underWay, now)
		}
		if kick && now.Sub(kicked) >= kickPause {
			kicked = now
			begin(true)
		}
		if !now.Before(due) {
			if !p.awaitsSlow(underWay, now) {
				begin(count%p.cfg.FreshEvery == 0)
				count++
			}
			due = p.next(now)
			timer.Reset(due.Sub(now))
		}
	}
}

// awaitsSlow reports whether a backend that has been slow is still likely to answer a probe that is under
// way. Another one would need a connection of its own. It can wait: settle counts it when the first times out.
func (p *Prober) awaitsSlow(underWay map[*attempt]bool, now time.Time) bool {
	for a := range underWay {
		if now.Sub(a.start) < min(a.timeout/2, a.timeout-p.cfg.Timeout) {
			return true
		}
	}
	return false
}

// settle reports the result of a probe. If it is silent, settle also reports later probes that
// have been silent for long enough. They get its result, including its duration: a backend that has
// served clients in that time is slow, and they must not make it seem to hang.
func (p *Prober) settle(r Result, underWay map[*attempt]bool, now time.Time) {
	p.cfg.Report(r)
	p.good++
	if r.Answer != pool.OK {
		p.good = 0
	}
	// A backend that is starting or stopping says nothing about how fast it will answer.
	onlySlow := r.Answer == pool.Silent && p.cfg.Serves != nil && p.cfg.Serves(r)
	if r.Answer == pool.OK || onlySlow {
		p.recent[p.answers%recentAnswers] = r.Took
		p.answers++
	}
	if r.Answer != pool.Silent {
		return
	}
	for a := range underWay {
		if now.Sub(a.start) >= min(p.cfg.Every, p.cfg.Timeout)*9/20 {
			a.cancel()
			delete(underWay, a)
			p.cfg.Report(r)
		}
	}
}

// probe makes an attempt, until ctx ends, and passes its outcome on, until run ends.
func (p *Prober) probe(ctx, run context.Context, a *attempt, fresh bool, outcomes chan<- outcome) {
	start := time.Now()
	end := func(r Result) {
		r.Took = time.Since(start)
		a.cancel() // ends followUp
		select {
		case outcomes <- outcome{a, r}:
		case <-run.Done():
		}
	}
	// Not in a further goroutine: each one may wake a thread.
	inTime := context.AfterFunc(ctx, func() { end(Result{Answer: pool.Silent, Why: "no answer within " + a.timeout.String()}) })
	if a.silenceLimit > 0 {
		defer time.AfterFunc(a.silenceLimit/2, func() { p.followUp(ctx, a) }).Stop()
	}
	// ctx ends a moment before it calls that function, so a check can return in between.
	if r := p.cfg.Check(ctx, fresh); ctx.Err() == nil && inTime() {
		end(r)
	}
}

// timeout returns Config.Timeout, or more for a backend that has been slow.
func (p *Prober) timeout() time.Duration {
	return min(max(p.cfg.Timeout, slowFactor*p.slowest()), maxTimeouts*p.cfg.Timeout).Round(10 * time.Millisecond)
}

func (p *Prober) slowest() time.Duration { return slices.Max(p.recent[:]) }

// next returns when the next probe is due: after Every, or up to a tenth earlier. The
// difference is random, so that the probes cannot always hit the same phase of something
// periodic in the backend. It is the same for all probers with the same Since.
func (p *Prober) next(now time.Time) time.Time {
	period := p.cfg.Every * time.Duration(p.factor.Load()) * 19 / 20
	for n := now.Sub(p.cfg.Since) / period; ; n++ {
		early := time.Duration(rand.New(rand.NewPCG(uint64(p.cfg.Since.UnixNano()), uint64(n))).Int64N(int64(period)/20 + 1))
		if at := p.cfg.Since.Add(n*period - early); at.Sub(now) >= period/20 {
			return at
		}
	}
}
