package probe

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

func TestPatience(t *testing.T) {
	ms := time.Millisecond
	for _, tc := range []struct{ timeout, slowest, want time.Duration }{
		{time.Second, 5 * ms, 250 * ms},
		{time.Second, 60 * ms, 480 * ms},
		{time.Second, 125 * ms, 0}, // a slow backend gets the whole timeout
		{4 * time.Second, 5 * ms, time.Second},
		{250 * ms, 5 * ms, 0},
	} {
		if got := silenceLimit(tc.timeout, tc.slowest); got != tc.want {
			t.Errorf("timeout %v, slowest answer after %v: %v, want %v", tc.timeout, tc.slowest, got, tc.want)
		}
	}
}

// A process that was stopped must not blame the backend for the time.
func TestOwnStallIsNotWatched(t *testing.T) {
	step := 30 * time.Millisecond
	watched := watch(watch(0, step, step), step, step+time.Millisecond)
	if watched != 2*step {
		t.Errorf("watched for %v after two steps of %v", watched, step)
	}
	if got := watch(watched, step, 3*step); got != 0 {
		t.Errorf("watched for %v after a break", got)
	}
}

func answerIf(ok *atomic.Bool) Check {
	return func(ctx context.Context, _ bool) Result {
		if ok.Load() {
			return Result{Answer: pool.OK}
		}
		<-ctx.Done()
		return Result{Answer: pool.Silent, Why: "no answer in time"}
	}
}

// Hangs is called for a backend that answers neither question, and only then.
func TestHangsNeedsTwoUnansweredQuestions(t *testing.T) {
	for name, tc := range map[string]struct {
		healthyFor   time.Duration
		ready, alive bool
		believed     bool // Hangs returns true
		want         bool // it is called
	}{
		"healthy":                    {10 * time.Second, true, true, true, false},
		"only the probe is silent":   {10 * time.Second, false, true, true, false},
		"frozen":                     {10 * time.Second, false, false, true, true},
		"frozen, but not believed":   {10 * time.Second, false, false, false, true},
		"frozen, but hardly known":   {2 * time.Second, false, false, true, false},
		"the second question is not": {10 * time.Second, true, false, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var (
					ready, alive atomic.Bool
					mu           sync.Mutex
					silent       []time.Duration
				)
				ready.Store(true)
				run(t, Config{Check: answerIf(&ready), Alive: answerIf(&alive), Hangs: func(d time.Duration) bool {
					mu.Lock()
					defer mu.Unlock()
					silent = append(silent, d)
					return tc.believed
				}}, 900*time.Millisecond, func(*Prober) {
					time.Sleep(tc.healthyFor)
					ready.Store(tc.ready)
					alive.Store(tc.alive)
				})
				mu.Lock()
				defer mu.Unlock()
				if got := len(silent) > 0; got != tc.want {
					t.Fatalf("called %d times", len(silent))
				}
				if tc.want && silent[0] != minFollowUpDelay {
					t.Errorf("first called after %v", silent[0])
				}
				if tc.want && (len(silent) > 1) == tc.believed {
					t.Errorf("called %d times, though it was believed: %v", len(silent), tc.believed)
				}
			})
		})
	}
}

// Refusals are fast, but do not show how fast a backend answers once it has started.
func TestRestartedBackendGetsTheWholeTimeout(t *testing.T) {
	p := New(Config{Report: func(Result) {}, Hangs: func(time.Duration) bool { return true }})
	settle := func(a pool.Answer, took time.Duration, times int) {
		for range times {
			p.settle(Result{Answer: a, Took: took}, nil, time.Now())
		}
	}
	settle(pool.Gone, time.Millisecond, recentAnswers)
	settle(pool.NotReady, 900*time.Millisecond, 2)
	if got := p.timeout(); got != time.Second {
		t.Errorf("slow answers of a server that starts change the timeout to %v", got)
	}
	settle(pool.OK, time.Millisecond, 1)
	if got := p.silenceLimit(); got != 0 {
		t.Errorf("after its first answer: %v", got)
	}
	settle(pool.OK, time.Millisecond, recentAnswers-1)
	if got := p.silenceLimit(); got != minFollowUpDelay {
		t.Errorf("after ten answers: %v, want %v", got, minFollowUpDelay)
	}
}
