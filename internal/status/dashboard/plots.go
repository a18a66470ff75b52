package dashboard

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/status/trend"
)

// plot shows how a metric changed, with one line for each master.
type plot struct {
	Name  string
	Note  string // the highest value, or the growth; empty: nothing is known
	Lines []plotLine
}

type plotLine struct {
	Name string
	Path string // for SVG, in a box of 100 by 100; interrupted where nothing is known
	Now  string // the present value; empty: unknown
}

const (
	// points is the maximum number of values in a line.
	points = 60
	// finest is the shortest time between two points, so that there is a sample for each point
	// unless one is missing.
	finest = 2 * trend.Every
	// present is how long the latest sample counts as the present value.
	present = 3 * trend.Every
)

// figure defines what a plot shows.
type figure struct {
	name  string
	text  func(float64) string
	sum   bool // add the values that several masters report about one; otherwise use the highest
	grows bool // the note shows the growth, not the highest value
	// values returns the values in a master's sample, each by the master that it describes.
	values func(master string, s trend.Sample) map[string]float64
}

var plotted = []figure{
	{name: "etcd's database", text: sizeText, grows: true, values: own(func(s trend.Sample) float64 { return float64(s.Size) })},
	{name: "etcd's disk: a sync", text: timeText, values: own(func(s trend.Sample) float64 { return s.Sync })},
	{name: "etcd's disk: a commit", text: timeText, values: own(func(s trend.Sample) float64 { return s.Commit })},
	{name: "API server: connections", text: func(n float64) string { return fmt.Sprintf("%.0f", n) }, sum: true,
		values: each(func(k trend.Backend) (float64, bool) { return float64(k.Connections), true })},
	{name: "API server: response time", text: timeText, values: each(func(k trend.Backend) (float64, bool) { return k.Probe, k.Probe > 0 })},
}

// own is for values that a master reports about itself; zero: unknown.
func own(value func(trend.Sample) float64) func(string, trend.Sample) map[string]float64 {
	return func(master string, s trend.Sample) map[string]float64 {
		if v := value(s); v > 0 {
			return map[string]float64{master: v}
		}
		return nil
	}
}

// each is for values that a load balancer reports about each API server.
func each(value func(trend.Backend) (v float64, known bool)) func(string, trend.Sample) map[string]float64 {
	return func(_ string, s trend.Sample) map[string]float64 {
		out := map[string]float64{}
		for name, k := range s.Backends {
			if v, known := value(k); known {
				out[name] = v
			}
		}
		return out
	}
}

// plots draws the masters' samples between from and to. It is pure.
func plots(l snapshot, masters []string, from, to time.Time) []plot {
	step := max(finest, to.Sub(from)/points)
	n := int(to.Sub(from) / step)
	g := grid{start: to.Truncate(step).Add(-time.Duration(n-1) * step), step: step, points: n}
	long, latest := maps.Clone(l.trends), map[string][]trend.Sample{}
	for name, all := range l.trends {
		if n := len(all); n > 0 && to.Sub(all[n-1].Time) < present && !slices.Contains(l.silent, name) {
			last := all[n-1]
			last.Time = to
			latest[name] = []trend.Sample{last}
			long[name] = append(all[:n:n], last)
		}
	}
	var drawn []plot
	for _, f := range plotted {
		lines, now := f.lines(long, g), f.lines(latest, grid{to, step, 1})
		top, note := f.peak(lines, masters, g)
		p := plot{Name: f.name, Note: note}
		for _, m := range masters {
			l := plotLine{Name: m, Path: path(lines[m], top)}
			if v := now[m]; len(v) > 0 {
				l.Now = f.text(v[0])
			}
			p.Lines = append(p.Lines, l)
		}
		drawn = append(drawn, p)
	}
	return drawn
}

// grid defines the times of the points, each of which represents a step.
type grid struct {
	start  time.Time
	step   time.Duration
	points int
}

// lines returns the values at the grid's points by master; NaN: unknown.
func (f figure) lines(samples map[string][]trend.Sample, g grid) map[string][]float64 {
	out := map[string][]float64{}
	for from, all := range samples {
		said := map[string][]float64{}
		for _, s := range all {
			at := int(s.Time.Sub(g.start) / g.step)
			if s.Time.Before(g.start) || at >= g.points {
				continue
			}
			for name, v := range f.values(from, s) {
				said[name] = put(said[name], at, v, g.points, math.Max)
			}
		}
		join := math.Max
		if f.sum {
			join = func(a, b float64) float64 { return a + b }
		}
		for name, line := range said {
			for at, v := range line {
				out[name] = put(out[name], at, v, g.points, join)
			}
		}
	}
	return out
}

// put joins v with the value at a point of line. If line is empty, it first creates it.
func put(line []float64, at int, v float64, points int, join func(a, b float64) float64) []float64 {
	for len(line) < points {
		line = append(line, math.NaN())
	}
	switch {
	case math.IsNaN(v):
	case math.IsNaN(line[at]):
		line[at] = v
	default:
		line[at] = join(line[at], v)
	}
	return line
}

// peak returns the highest value, and the plot's note.
func (f figure) peak(lines map[string][]float64, masters []string, g grid) (top float64, note string) {
	where, when := "", 0
	for _, m := range masters {
		for at, v := range lines[m] {
			if v > top {
				top, where, when = v, m, at
			}
		}
	}
	switch {
	case top == 0:
		return 0, ""
	case f.grows:
		known := slices.DeleteFunc(slices.Clone(lines[where]), math.IsNaN)
		by := known[len(known)-1] - known[0]
		if by < 0 {
			return top, "shrank by " + f.text(-by)
		}
		return top, "grew by " + f.text(by)
	default:
		return top, fmt.Sprintf("up to %s: %s, %s", f.text(top), where, g.start.Add(time.Duration(when)*g.step).Format(g.layout()))
	}
}

func (g grid) layout() string {
	if time.Duration(g.points)*g.step > 24*time.Hour {
		return "Jan 2 15:04"
	}
	return "15:04"
}

// path draws a line in a plot in which top is the highest value. A value between two unknown ones
// is a dot.
func path(line []float64, top float64) string {
	var d strings.Builder
	down := false
	for at, v := range line {
		if math.IsNaN(v) {
			down = false
			continue
		}
		x, y := 100*float64(at)/float64(len(line)-1), 100-100*v/max(top, 1e-9)
		if down {
			fmt.Fprintf(&d, "L%.1f %.0f", x, y)
		} else {
			fmt.Fprintf(&d, "M%.1f %.0fh0", x, y)
		}
		down = true
	}
	return d.String()
}

func sizeText(bytes float64) string { return fmt.Sprintf("%.0f MiB", bytes/(1<<20)) }

func timeText(seconds float64) string {
	switch ms := 1000 * seconds; {
	case ms < 10:
		return fmt.Sprintf("%.1f ms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0f ms", ms)
	default:
		return fmt.Sprintf("%.1f s", seconds)
	}
}
