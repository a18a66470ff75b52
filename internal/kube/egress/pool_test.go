package egress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var epoch = time.Unix(1e9, 0)

func fullPool() *pool {
	var r pool
	for i := range maxTunnels {
		r.admit(&slot{node: fmt.Sprint("w", i)}, epoch)
	}
	return &r
}

func TestAdmission(t *testing.T) {
	r := fullPool()
	admit := func(s *slot, wantGone string, turnedAway bool) {
		t.Helper()
		wait, gone := r.admit(s, epoch)
		if gone == nil {
			gone = &slot{}
		}
		if wait > 0 != turnedAway || gone.node != wantGone || slices.Contains(r.slots, s) == turnedAway || slices.Contains(r.slots, gone) {
			t.Errorf("%s waits %v and displaces %q", s.node, wait, gone.node)
		}
	}
	admit(&slot{node: "new"}, "", true)
	admit(&slot{node: "w0"}, "w0", false) // a node has one tunnel
	r.slots[0].failed, r.slots[0].streams = epoch, 1
	admit(&slot{node: "new"}, "", true)
	r.slots[0].streams = 0
	admit(&slot{node: "new"}, "w1", false)
	admit(&slot{node: "m1", local: true}, "", false)
}

func TestOrderOfAttempts(t *testing.T) {
	w1, w2, w3, own := &slot{node: "w1"}, &slot{node: "w2"}, &slot{node: "w3"}, &slot{node: "m1", local: true}
	r := pool{slots: []*slot{w1, w2, w3, own}}
	want := func(now time.Time, order string) {
		t.Helper()
		got, tried := "", map[*slot]int{}
		for range 5 {
			got += r.pick(tried, now).node + " "
		}
		if got != order+" " {
			t.Errorf("got %s, want %s", got, order)
		}
	}
	want(epoch, "m1 w1 w2 w3 m1")
	own.failed, w1.failed = epoch, epoch
	r.won(w3)
	want(epoch, "w3 w2 w1 m1 w3")
	want(epoch.Add(suspectFor), "m1 w3 w1 w2 m1")
}

func TestManyNodesAskAtASteadyRate(t *testing.T) {
	const nodes = 5000
	r, due := fullPool(), map[string]time.Time{}
	for i := range nodes { // all at once, as after a power cut
		name := fmt.Sprint("n", i)
		wait, _ := r.admit(&slot{node: name}, epoch)
		due[name] = epoch.Add(wait)
	}
	// A node that asks all the time does not delay the others.
	for range 100 {
		r.admit(&slot{node: "n0"}, epoch)
	}
	if len(r.waiting) != nodes {
		t.Errorf("%d nodes are waiting", len(r.waiting))
	}
	for i := 1; i < nodes; i++ {
		if gap := due[fmt.Sprint("n", i)].Sub(due[fmt.Sprint("n", i-1)]); gap != askGap {
			t.Fatalf("n%d asks %v after its predecessor", i, gap)
		}
	}
	if wait, _ := r.admit(&slot{node: "late"}, epoch.Add(2*maxWait)); wait != minWait || len(r.waiting) != 1 {
		t.Errorf("after all others have gone: wait %v, %d waiting", wait, len(r.waiting))
	}
}

type counted struct {
	net.Conn
	open *atomic.Int32
}

func (c counted) Close() error { c.open.Add(-1); return nil }

func TestRace(t *testing.T) {
	refused := errors.New("refused")
	type outcome struct {
		after time.Duration
		err   error
	}
	const ms, never = time.Millisecond, time.Hour
	for name, c := range map[string]struct {
		attempts []outcome // the last one repeats
		took     time.Duration
		err      error
	}{
		"the first works":                    {[]outcome{{ms, nil}}, ms, nil},
		"a failure costs no pause":           {[]outcome{{ms, refused}, {ms, nil}}, 2 * ms, nil},
		"silence costs one pause":            {[]outcome{{never, nil}, {ms, nil}}, 251 * ms, nil},
		"quick failures wait for a slow one": {[]outcome{{time.Second, nil}, {ms, refused}}, time.Second, nil},
		"all refuse":                         {[]outcome{{ms, refused}}, quickTries * ms, refused},
		"none answers":                       {[]outcome{{never, nil}}, 10 * time.Second, errNoAnswer},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			var begun, open atomic.Int32
			start := time.Now()
			_, err := race(ctx, 250*ms, func(context.Context) (io.ReadWriteCloser, error) {
				o := c.attempts[min(int(begun.Add(1)), len(c.attempts))-1]
				if time.Sleep(o.after); o.err != nil {
					return nil, o.err
				}
				open.Add(1)
				return counted{open: &open}, nil
			})
			took := time.Since(start)
			time.Sleep(2 * never)
			if !errors.Is(err, c.err) || took != c.took || (open.Load() == 1) != (err == nil) || open.Load() > 1 || begun.Load() > 20 {
				t.Errorf("%s: %v after %v and %d attempts; %d connections are open", name, err, took, begun.Load(), open.Load())
			}
		})
	}
}
