package stream

import (
	"sort"
	"time"
)

// timeline says when the cluster had which revision. etcd does not record that.
type timeline []sample

// sample is an answer of etcd: it had the revision at some time between asked and answered.
type sample struct {
	revision        int64
	asked, answered time.Time
}

// maxSamples cover at least an hour, which is longer than etcd keeps its history while an API server runs.
const maxSamples = 3600

func (t *timeline) add(s sample) {
	switch n := len(*t); {
	case n > 0 && s.revision < (*t)[n-1].revision: // etcd has gone back
		*t = nil
	case n >= 2*maxSamples:
		*t = append(timeline(nil), (*t)[maxSamples:]...)
	}
	*t = append(*t, s)
}

// seen returns the earliest time at which the revision is known to have existed. It exists now.
func (t timeline) seen(revision int64, now time.Time) time.Time {
	if i := sort.Search(len(t), func(i int) bool { return t[i].revision >= revision }); i < len(t) {
		return t[i].answered
	}
	return now
}

// complete returns the latest time at which there was nothing after the revision; zero: that is unknown.
func (t timeline) complete(revision int64) time.Time {
	if i := sort.Search(len(t), func(i int) bool { return t[i].revision > revision }); i > 0 {
		return t[i-1].asked
	}
	return time.Time{}
}
