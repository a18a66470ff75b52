package upkeep

import (
	"cmp"
	"slices"
	"time"
)

// Sample is the size of the database's contents at one time.
type Sample struct {
	Time  time.Time `json:"time"`
	InUse int64     `json:"inUse"` // bytes
	// Largest are the approximate sizes of the largest kinds of objects, in bytes.
	Largest map[string]int64 `json:"largest,omitempty"`
}

// maxAge is how long a sample is kept.
const maxAge = 14 * 24 * time.Hour

// AddSample adds a sample, and drops old ones that are close together: the older they are, the
// greater the intervals. So about eighty samples cover both two weeks and the last minutes.
func AddSample(samples []Sample, s Sample) []Sample {
	var kept []Sample
	for _, old := range samples {
		age := s.Time.Sub(old.Time)
		if age <= 0 || age > maxAge {
			continue // a sample from the future is from when the clock was wrong
		}
		if n := len(kept); n == 0 || old.Time.Sub(kept[n-1].Time) >= age/10 {
			kept = append(kept, old)
		}
	}
	return append(kept, s)
}

// Outlook is a forecast of the database's growth.
type Outlook struct {
	FullIn time.Duration // time until only a larger quota helps
	Over   time.Duration // for how long this growth has been observed
	// Most is the kind of objects that has grown most, by MostBy bytes; empty: unknown.
	Most   string
	MostBy int64
}

// spans are the periods over which growth is measured.
var spans = []time.Duration{time.Hour, 6 * time.Hour, 24 * time.Hour, 7 * 24 * time.Hour}

const (
	// maxExtrapolation is how many times as far into the future the growth of a period is
	// extrapolated, except for the longest period.
	maxExtrapolation = 12
	maxForecast      = 365 * 24 * time.Hour
)

// Forecast returns when a database with this quota will be full, or false if it has not been
// growing steadily for long enough. If it has grown over several of the periods, the earliest
// date counts.
func Forecast(samples []Sample, quota int64) (Outlook, bool) {
	var best Outlook
	if len(samples) == 0 || quota <= 0 {
		return best, false
	}
	now := samples[len(samples)-1].Time
	for n, span := range spans {
		i := slices.IndexFunc(samples, func(s Sample) bool { return now.Sub(s.Time) <= span })
		o, level, ok := outlook(samples[i:], quota)
		before := slices.ContainsFunc(samples[:i], func(s Sample) bool { return s.InUse >= level })
		tooBold := o.FullIn > o.Over*maxExtrapolation && n < len(spans)-1
		if !ok || before || // growth that repeats, such as every day, and disappears again does not count
			o.Over < span*3/4 || o.FullIn > maxForecast || tooBold {
			continue
		}
		if best.Over == 0 || o.FullIn < best.FullIn {
			best = o
		}
	}
	return best, best.Over > 0
}

// outlook returns the forecast for samples, and the present size. ok is true only if the
// contents grew from each third of the period to the next.
func outlook(samples []Sample, quota int64) (o Outlook, level int64, ok bool) {
	first, last := samples[0], samples[len(samples)-1]
	over := last.Time.Sub(first.Time)
	var thirds [3][]Sample
	for _, s := range samples {
		i := 0
		if over > 0 {
			i = min(2, int(3*s.Time.Sub(first.Time)/over))
		}
		thirds[i] = append(thirds[i], s)
	}
	var middle [3]Sample // the median, because compactions make the sizes go up and down
	for i, t := range thirds {
		if len(t) == 0 {
			return o, 0, false
		}
		middle[i].Time = t[len(t)/2].Time
		slices.SortFunc(t, func(a, b Sample) int { return cmp.Compare(a.InUse, b.InUse) })
		middle[i].InUse = t[len(t)/2].InUse
	}
	if middle[0].InUse >= middle[1].InUse || middle[1].InUse >= middle[2].InUse {
		return o, 0, false
	}
	grown, took := middle[2].InUse-middle[0].InUse, middle[2].Time.Sub(middle[0].Time)
	left := max(0, quota/100*Full-last.InUse)
	o = Outlook{
		Over:   over,
		FullIn: time.Duration(float64(left) / float64(grown) * float64(took)),
	}
	for kind, n := range last.Largest {
		if by := n - first.Largest[kind]; len(first.Largest) > 0 && by > o.MostBy {
			o.Most, o.MostBy = kind, by
		}
	}
	return o, middle[2].InUse, true
}
