package main

import (
	"fmt"
	"log"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
)

// enough is the number of successes in a row after which a client works. If one of three servers were still
// lost, and in use, that would happen once in 25,000 times.
const enough = 25

// history is what the clients have noticed.
type history struct {
	streams []string

	mu      sync.Mutex
	results []load.Result
	events  [informers][]time.Time
}

func (h *history) ended(r load.Result) {
	if r.Err != nil {
		log.Println(r.Stream, r.Err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.results = append(h.results, r)
}

func (h *history) heard(informer int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events[informer] = append(h.events[informer], time.Now())
}

// report describes the time since an incident, if every client works again.
func (h *history) report(since time.Time) (_ string, settled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var b strings.Builder
	for _, stream := range h.streams {
		var failed, streak int
		var last time.Duration
		for _, r := range h.results {
			if r.Stream != stream || r.End.Before(since) {
				continue
			}
			if streak++; r.Err != nil {
				failed, streak, last = failed+1, 0, max(last, r.Start.Sub(since))
			}
		}
		if streak < enough {
			return "", false
		}
		fmt.Fprintf(&b, "%s: %d requests failed, the last of which was sent after %.1f s\n", stream, failed, last.Seconds())
	}
	var silences []time.Duration
	for _, events := range h.events {
		first, _ := slices.BinarySearchFunc(events, since, time.Time.Compare)
		if len(events)-first < enough {
			return "", false
		}
		last, silence := since, time.Duration(0)
		for _, at := range events[first:] {
			last, silence = at, max(silence, at.Sub(last))
		}
		silences = append(silences, silence.Round(100*time.Millisecond))
	}
	slices.Sort(silences)
	fmt.Fprintf(&b, "each informer's longest silence: %v\n", silences)
	return b.String(), true
}
