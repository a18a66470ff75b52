package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
)

// A client's streams of requests.
const (
	reads  = "read"  // each over a new connection
	writes = "write" // over one that is kept
)

// lately is how long a request may take, or an informer be silent, while its client counts as served.
const lately = 500 * time.Millisecond

// clientLog is what has happened to one client in an incident.
type clientLog struct {
	kind  string
	every time.Duration // between two requests of a stream

	mu      sync.Mutex
	results []load.Result
	changes [informers][]time.Time
}

func (l *clientLog) ended(r load.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results = append(l.results, r)
}

func (l *clientLog) heard(informer int, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes[informer] = append(l.changes[informer], at)
}

// served returns nil if requests are answered and informers are told of changes.
func (l *clientLog) served(now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := errors.Join(l.answered(now, reads), l.answered(now, writes))
	for _, at := range l.changes {
		if len(at) == 0 || now.Sub(at[len(at)-1]) > lately {
			return errors.Join(err, fmt.Errorf("%s: an informer is silent", l.kind))
		}
	}
	return err
}

// answered returns nil if no request of the stream has failed in the last second, and none waits for
// long. That some succeed is not enough: a third of them may still go to a lost API server.
func (l *clientLog) answered(now time.Time, stream string) error {
	horizon := now.Add(-lately)
	first, ended := horizon, 0
	for _, r := range l.results {
		if r.Stream != stream {
			continue
		}
		if r.Err != nil && now.Sub(r.End) < 2*lately {
			return fmt.Errorf("%s: %s: %w", l.kind, stream, r.Err)
		}
		if !r.Due.After(horizon) {
			ended++
		}
		if r.Due.Before(first) {
			first = r.Due
		}
	}
	if due := int(horizon.Sub(first)/l.every) + 1; ended < due {
		return fmt.Errorf("%s: %d %ss have no answer", l.kind, due-ended, stream)
	}
	return nil
}

// noticed is what one client noticed of an incident. Times are in seconds.
type noticed struct {
	Pause       figure   // the longest time without a successful read, or without a successful write
	Slowest     figure   // request, from when it was due until it succeeded or failed
	Informer    figure   // the longest silence of one of its informers
	Failed      figure   // requests
	FailedReads figure   // those of them that had a new connection
	Writing     writing  `json:",omitzero"`  // only with a slow disk
	Why         []string `json:",omitempty"` // the first error of each stream
}

// longest returns the longest of its waits.
func (n noticed) longest() figure {
	f := figure{max(n.Pause.Value, n.Slowest.Value, n.Informer.Value), false}
	f.Open = n.Pause.Open || n.Slowest.Open || n.Informer.Open
	return f
}

func noticedBy(logs []*clientLog, from, to time.Time) map[string]noticed {
	all := map[string]noticed{}
	for _, l := range logs {
		all[l.kind] = l.noticed(from, to)
	}
	return all
}

// noticed sums up the time between from and to: the requests that were due in it or just before, and
// have ended by to.
func (l *clientLog) noticed(from, to time.Time) (n noticed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results = slices.DeleteFunc(l.results, func(r load.Result) bool { return r.End.After(to) })
	good := map[string][]time.Time{}
	for _, r := range l.results {
		if r.Err == nil {
			good[r.Stream] = append(good[r.Stream], r.End)
		}
		if !r.End.After(from) || r.Due.Before(from.Add(-lately)) {
			continue
		}
		if n.Slowest.Value = max(n.Slowest.Value, r.End.Sub(r.Due).Seconds()); r.Err == nil {
			continue
		}
		if n.Failed.Value++; r.Stream == reads {
			n.FailedReads.Value++
		}
		why := fmt.Sprintf("%s: %.200s", r.Stream, strings.ReplaceAll(r.Err.Error(), "\n", " "))
		if !slices.ContainsFunc(n.Why, func(old string) bool { return strings.HasPrefix(old, r.Stream) }) {
			n.Why = append(n.Why, why)
		}
	}
	n.FailedReads.Open = l.answered(to, reads) != nil
	n.Failed.Open = n.FailedReads.Open || l.answered(to, writes) != nil
	n.Slowest.Open = n.Failed.Open
	n.Pause, n.Informer = longestGap(from, to, good[reads], good[writes]), longestGap(from, to, l.changes[:]...)
	return n
}

// longestGap returns the longest time between from and to in which one of the series has no moment.
func longestGap(from, to time.Time, series ...[]time.Time) (longest figure) {
	for _, moments := range series {
		moments = slices.DeleteFunc(slices.SortedFunc(slices.Values(moments), time.Time.Compare), to.Before)
		since, until := load.Longest(moments, from, to)
		if gap := until.Sub(since); gap.Seconds() > longest.Value {
			longest = figure{gap.Seconds(), until.Equal(to) && gap > lately}
		}
	}
	return longest
}
