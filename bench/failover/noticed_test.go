package main

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
)

func at(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }

// logOf returns a log at the time until, in ms. Requests take 10 ms, unless harm changes their result.
// The last informer hears nothing from deaf on.
func logOf(until, deaf int, harm func(due int, r *load.Result)) *clientLog {
	l := &clientLog{kind: inPod, every: 50 * time.Millisecond}
	for due := 0; due <= until; due += 50 {
		for _, stream := range []string{reads, writes} {
			r := load.Result{Stream: stream, Due: at(due), End: at(due + 10)}
			if harm(due, &r); !r.End.After(at(until)) {
				l.ended(r)
			}
		}
		for i := range informers {
			if i < informers-1 || due < deaf {
				l.heard(i, at(due))
			}
		}
	}
	return l
}

func TestWhatAClientNoticed(t *testing.T) {
	const never = math.MaxInt
	lost := errors.New("lost")
	// Each third read from 1 s to end hangs until its timeout.
	third := func(end int) func(int, *load.Result) {
		return func(due int, r *load.Result) {
			if r.Stream == reads && due >= 1000 && due < end && due%150 == 0 {
				r.End, r.Err = r.Due.Add(answer), lost
			}
		}
	}
	for _, c := range []struct {
		name                    string
		until, deaf             int
		harm                    func(int, *load.Result)
		served                  bool
		pause, informer, failed string
	}{
		{"nothing", 3000, never, third(0), true, "0.05", "0.05", "0"},
		{"reads hang, though most succeed", 3000, never, third(1500), false, "0.10", "0.05", "≥0"},
		{"they have just failed", 7500, never, third(1500), false, "0.10", "0.05", "≥3"},
		{"a second later", 8500, never, third(1500), true, "0.10", "0.05", "3"},
		{"one informer is silent", 9000, 1050, third(0), false, "0.05", "≥8.00", "0"},
		{"writes are refused before and after the failure", 4000, never, func(due int, r *load.Result) {
			if r.Stream == writes && due >= 500 && due < 2000 {
				r.Err = lost
			}
		}, true, "1.01", "0.05", "20"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := logOf(c.until, c.deaf, c.harm)
			if err := l.served(at(c.until)); (err == nil) != c.served {
				t.Errorf("served: %v, want %v", err, c.served)
			}
			n := l.noticed(at(1000), at(c.until))
			if got, want := [...]string{seconds(n.Pause), seconds(n.Informer), count(n.Failed)}, [...]string{c.pause, c.informer, c.failed}; got != want {
				t.Errorf("pause, informer and failed are %v, want %v", got, want)
			}
		})
	}
}

func TestLateFiguresLeaveEarlierRequestsOut(t *testing.T) {
	l := logOf(9000, math.MaxInt, func(due int, r *load.Result) {
		switch {
		case due == 1000:
			r.End, r.Err = r.Due.Add(answer), errors.New("lost")
		case due == 6000 && r.Stream == writes:
			r.End = at(6800)
		}
	})
	for from, want := range map[int][3]string{0: {"6.00", "2", "1"}, 5000: {"0.80", "0", "0"}} {
		n := l.noticed(at(from), at(9000))
		if got := [...]string{seconds(n.longest()), count(n.Failed), count(n.FailedReads)}; got != want {
			t.Errorf("from %d ms: the longest wait, failed requests and failed reads are %v, want %v", from, got, want)
		}
	}
}

func TestHandOver(t *testing.T) {
	for _, c := range []struct {
		name string
		seen [][]string // each second
		want handOver
	}{
		{"nobody takes it", [][]string{{"m1"}, {}, {}}, handOver{Taken: figure{3, true}}},
		{"after a gap", [][]string{{"m1"}, {}, {"m2"}}, handOver{Taken: figure{2, false}}},
		{"with an overlap", [][]string{{"m1"}, {"m1", "m3"}, {"m3"}}, handOver{figure{1, false}, figure{1, false}}},
		{"both keep it", [][]string{{"m1"}, {"m1", "m3"}, {"m1", "m3"}}, handOver{figure{1, false}, figure{2, true}}},
	} {
		l := addressLog{old: "m1", began: at(0)}
		for i, holders := range c.seen {
			l.saw(holders, at(1000*i))
		}
		if got := l.noticed(at(3000)); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAClientThatHasJustStartedIsNotServed(t *testing.T) {
	if logOf(300, math.MaxInt, func(int, *load.Result) {}).served(at(300)) == nil {
		t.Error("it is")
	}
}
