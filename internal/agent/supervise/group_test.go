package supervise

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errBroken = errors.New("broken")

// journal records what happened, in order.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) add(s string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, s)
}

func (j *journal) want(t *testing.T, lines ...string) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.Equal(j.lines, lines) {
		t.Errorf("happened %q, want %q", j.lines, lines)
	}
}

// good returns a part that runs until it is stopped, and takes took for that.
func (j *journal) good(name string, took time.Duration) Part {
	return Part{Name: name, Runner: Func(func(ctx context.Context) error {
		<-ctx.Done()
		time.Sleep(took)
		j.add("-" + name)
		return ctx.Err()
	})}
}

// after returns a part that returns err after a second.
func after(name string, err error) Part {
	return Part{Name: name, Runner: Func(func(context.Context) error { time.Sleep(time.Second); return err })}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	time.AfterFunc(d, cancel)
	return ctx
}

func TestGroupStopsInReverse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &journal{}
		if err := new(Group).Run(within(t, time.Minute), j.good("a", 0), j.good("b", time.Second), j.good("c", 2*time.Second)); err != nil {
			t.Errorf("Run = %v, want nil: only its context ended", err)
		}
		j.want(t, "-c", "-b", "-a")
	})
}

func TestGroupEndsWithAnEssentialPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, b := &journal{}, after("b", errBroken)
		b.Essential = true
		err := new(Group).Run(within(t, time.Hour), j.good("a", 0), b, Part{Name: "c", Runner: Func(func(ctx context.Context) error { <-ctx.Done(); return errors.New("flush") })})
		if !errors.Is(err, errBroken) || err.Error() != "c: flush\nb: broken" {
			t.Errorf("Run = %q", err)
		}
		j.want(t, "-a")
	})
}

// Neither ErrExit nor ErrDone is a failure, and only the first ends the group.
func TestAPartThatIsDoneOrWantsToExit(t *testing.T) {
	for result, want := range map[error]time.Duration{ErrExit: time.Second, ErrDone: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			j, began := &journal{}, time.Now()
			g := Group{Failed: func(f Failure, _ bool) { t.Errorf("%v is a failure", f.Err) }}
			if err := g.Run(within(t, time.Minute), j.good("a", 0), after("b", result)); err != nil || time.Since(began) != want {
				t.Errorf("%v: Run = %v after %v, want nil after %v", result, err, time.Since(began), want)
			}
			j.want(t, "-a")
		})
	}
}

func TestGroupNamesWhatDidNotStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, began, release := &journal{}, time.Now(), make(chan struct{})
		defer close(release)
		hang := func(context.Context) error { <-release; return nil }
		err := new(Group).Run(within(t, time.Second), Part{Name: "slow", Runner: Func(hang)}, j.good("a", time.Second), Part{Name: "hung", Runner: Func(hang)})
		if fmt.Sprint(err) != "did not stop in time: hung, slow" || time.Since(began) != 2*time.Second+2*stopTimeout {
			t.Errorf("Run = %v after %v", err, time.Since(began))
		}
		j.want(t, "-a")
	})
}

// failures are the ways in which a part can fail, by the message that is reported.
var failures = map[string]func() error{
	"broken":            func() error { return errBroken },
	"context canceled":  func() error { return context.Canceled }, // of another context
	errReturned.Error(): func() error { return nil },
	"panic: nil map":    func() error { panic("nil map") },
}

// restartFault lets a part fail four times beside a watchdog, and returns what the group, with
// the part changed by mutate, does wrong.
func restartFault(t *testing.T, message string, mutate func(*Part)) (fault string) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var starts []time.Time
		var news, watchdogs int
		var log strings.Builder
		part := Part{Name: "backups", Runner: Func(func(ctx context.Context) error {
			mu.Lock()
			starts = append(starts, time.Now())
			n := len(starts)
			mu.Unlock()
			if n <= 4 {
				return failures[message]()
			}
			<-ctx.Done()
			return nil
		})}
		mutate(&part)
		g := Group{Logger: slog.New(slog.NewTextHandler(&log, nil)), Failed: func(_ Failure, repeated bool) {
			if !repeated {
				news++
			}
		}}
		var soon, later []Failure
		var lasted time.Duration
		var wg sync.WaitGroup
		wg.Go(func() { time.Sleep(time.Minute); soon = g.Failures(); time.Sleep(stableAfter); later = g.Failures() })
		began := time.Now()
		err := g.Run(within(t, time.Hour), part, Part{Name: "watchdog", Runner: Func(func(ctx context.Context) error {
			watchdogs++
			<-ctx.Done()
			lasted = time.Since(began)
			return nil
		})})
		wg.Wait()
		switch {
		case err != nil || watchdogs != 1 || lasted != time.Hour:
			fault = fmt.Sprintf("the watchdog was started %d times, and ended after %v: %v", watchdogs, lasted, err)
		case len(starts) != 5:
			fault = fmt.Sprintf("the part was started %d times, want 5", len(starts))
		case starts[4].Sub(starts[3]) < 4*starts[1].Sub(starts[0]) || starts[1].Equal(starts[0]):
			fault = fmt.Sprintf("no backoff: %v", starts)
		case len(soon) != 1 || soon[0].Part != "backups" || soon[0].Count != 4 || soon[0].Err.Error() != message || !soon[0].Since.Equal(began):
			fault = fmt.Sprintf("reported: %+v", soon)
		case len(later) != 0:
			fault = fmt.Sprintf("still reported once it is stable: %+v", later)
		case news != 1 || strings.Count(log.String(), "part=backups") != 1 || strings.Contains(log.String(), "goroutine") != strings.HasPrefix(message, "panic"):
			fault = fmt.Sprintf("%d new failures, and the log is %s", news, log.String())
		}
	})
	return fault
}

func TestAFailedPartIsRestartedAlone(t *testing.T) {
	for message := range failures {
		if fault := restartFault(t, message, func(*Part) {}); fault != "" {
			t.Errorf("%s: %s", message, fault)
		}
	}
}

func TestRestartMutants(t *testing.T) {
	returning := func(result error) func(*Part) {
		return func(p *Part) {
			run := p.Run
			p.Runner = Func(func(ctx context.Context) error { _ = Call(ctx, run); return result })
		}
	}
	for what, mutate := range map[string]func(*Part){
		"a failure ends all parts":      func(p *Part) { p.Essential = true },
		"a return ends them cleanly":    returning(ErrExit),
		"a failed part stays down":      returning(ErrDone),
		"the failure's cause is hidden": returning(errors.New("failed")),
	} {
		for message := range failures {
			if restartFault(t, message, mutate) == "" {
				t.Errorf("%s: no test notices that %s", message, what)
			}
		}
	}
}

func ExampleGroup() {
	var g Group
	err := g.Run(context.Background(),
		Part{Name: "store", Runner: Func(func(ctx context.Context) error {
			<-ctx.Done()
			fmt.Println("store down")
			return nil
		})},
		Part{Name: "configuration", Runner: Func(func(context.Context) error {
			fmt.Println("it has changed")
			return ErrExit
		})},
	)
	fmt.Println(err)
	// Output:
	// it has changed
	// store down
	// <nil>
}
