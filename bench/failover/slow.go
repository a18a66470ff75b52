package main

import (
	"slices"
	"time"
)

const (
	// slowSync is how long each sync takes on a slow disk.
	slowSync = 400 * time.Millisecond
	// slowWrite is the time from which a write is not normal.
	slowWrite = slowSync / 2
)

// writing is what became of a client's writes while a disk was slow. Times are in seconds.
type writing struct {
	Median figure // a write that failed counts like one without an answer
	Normal figure // until the end of the last second in which half of them were slow
}

// writing sums up the writes that were due from began on, for lasts.
func (l *clientLog) writing(began time.Time, lasts time.Duration) (w writing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	bySecond := make([][]time.Duration, lasts/time.Second)
	for _, r := range l.results {
		since, took := r.Due.Sub(began), r.End.Sub(r.Due)
		if r.Stream != writes || since < 0 || since >= lasts {
			continue
		}
		if r.Err != nil {
			took = answer
		}
		bySecond[since/time.Second] = append(bySecond[since/time.Second], took)
	}
	for i, took := range bySecond {
		if medianTime(took) >= slowWrite {
			w.Normal = figure{float64(i + 1), i+1 == len(bySecond)}
		}
	}
	w.Median.Value = medianTime(slices.Concat(bySecond...)).Seconds()
	return w
}

// medianTime returns the upper median. If no write has ended, none had an answer.
func medianTime(all []time.Duration) time.Duration {
	if len(all) == 0 {
		return answer
	}
	return slices.Sorted(slices.Values(all))[len(all)/2]
}

// writingMetrics returns the figures of writing, of the worst of these kinds of client.
func writingMetrics(kinds ...string) []metric {
	worst := func(of func(writing) figure) func(sample) figure {
		return func(s sample) (f figure) {
			for _, kind := range kinds {
				if own := of(s.Clients[kind].Writing); own.Value > f.Value {
					f = own
				}
			}
			return f
		}
	}
	return []metric{
		{"median of writes", worst(func(w writing) figure { return w.Median }), duration, resolution},
		{"until writes are normal", worst(func(w writing) figure { return w.Normal }), duration, 1},
	}
}
