package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The control planes.
const (
	ours   = "hactl"
	theirs = "stock"
)

// sample is one failure and its effect on clients.
type sample struct {
	Plane, Failure string
	setting
	Time time.Time

	Read, Write, Event time.Duration // the longest gap
	Bound              time.Duration // time until a new pod had a node
	Slow               time.Duration // the request that took longest, from when it was due
	Failed, Sent       int           // requests
	Asked              int           `json:",omitempty"` // requests that were repeated because a server said Retry-After
	Why                []string      `json:",omitempty"` // some of the errors
	Unserved           []string      `json:",omitempty"` // clients whose gap had not ended when nobody waited any longer
}

// usualWrites is how many writes a second the clients send, unless a setting says otherwise.
const usualWrites = 100

// setting is how the clients differed from the usual ones. Each has its own rows.
type setting struct {
	Watches int `json:",omitempty"` // further watches that were open
	Writes  int `json:",omitempty"` // a second; 0: usualWrites
}

// suffix returns what follows the name of a failure in the table.
func (s setting) suffix() string {
	text := ""
	if s.Watches > 0 {
		text += fmt.Sprintf(", %d watches open", s.Watches)
	}
	if s.Writes > 0 {
		text += fmt.Sprintf(", %d writes a second", s.Writes)
	}
	return text
}

func (s sample) String() string {
	text := fmt.Sprintf("reader %d, writer %d, watcher %d, pod %d, slowest %d ms, %d of %d failed", s.Read.Milliseconds(), s.Write.Milliseconds(),
		s.Event.Milliseconds(), s.Bound.Milliseconds(), s.Slow.Milliseconds(), s.Failed, s.Sent)
	if s.Asked > 0 {
		text += fmt.Sprintf(", %d repeated after Retry-After", s.Asked)
	}
	for _, why := range s.Why {
		text += "\n  " + why
	}
	return text
}

// keep appends s to the file.
func (s sample) keep(file string) error {
	line, err := json.Marshal(s)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}

func readSamples(file string) ([]sample, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var all []sample
	for lines := json.NewDecoder(f); ; {
		var s sample
		if err := lines.Decode(&s); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, s)
	}
}

// of returns the samples of one failure on one control plane.
func of(all []sample, plane, failure string, with setting) []sample {
	return slices.DeleteFunc(slices.Clone(all), func(s sample) bool {
		return s.Plane != plane || s.Failure != failure || s.setting != with
	})
}

// settingsIn returns the different settings of the samples.
func settingsIn(all []sample) []setting {
	var found []setting
	for _, s := range all {
		found = append(found, s.setting)
	}
	slices.SortFunc(found, func(a, b setting) int { return cmp.Or(a.Watches-b.Watches, a.Writes-b.Writes) })
	return slices.Compact(found)
}

// gap is how long a client was not served.
type gap struct {
	time.Duration
	open bool // it was longer
}

func (s sample) reader() gap  { return gap{s.Read, slices.Contains(s.Unserved, "reader")} }
func (s sample) writer() gap  { return gap{s.Write, slices.Contains(s.Unserved, "writer")} }
func (s sample) watcher() gap { return gap{s.Event, slices.Contains(s.Unserved, "watcher")} }
func (s sample) pod() gap     { return gap{s.Bound, slices.Contains(s.Unserved, "pod")} }
func (s sample) slowest() gap { return gap{Duration: s.Slow} }

// wholeTable returns the table for bench/failover/README.md.
func wholeTable(all []sample) string {
	var t strings.Builder
	t.WriteString("| failure | | times | reader | writer | watcher | new pod | slowest request | failed requests |\n|" + strings.Repeat("---|", 9) + "\n")
	for _, with := range settingsIn(all) {
		for _, f := range failures() {
			name := f.name + with.suffix()
			for _, plane := range []string{ours, theirs} {
				some := of(all, plane, f.name, with)
				if len(some) == 0 {
					continue
				}
				failed, sent := requests(some)
				fmt.Fprintf(&t, "| %s | %s | %d |", name, plane, len(some))
				for _, by := range []func(sample) gap{sample.reader, sample.writer, sample.watcher, sample.pod, sample.slowest} {
					fmt.Fprintf(&t, " %s |", spread(some, by))
				}
				fmt.Fprintf(&t, " %s of %s |\n", thousands(failed), thousands(sent))
				name = ""
			}
		}
	}
	return t.String()
}

// summaryTable returns the table for docs/benchmarks.md: every failure under the usual clients. Failed
// requests are counted per incident, because clients run until they are served again, so that the
// totals of two control planes have different denominators.
func summaryTable(all []sample) string {
	var t strings.Builder
	t.WriteString("| failure | API pause: hactl | stock | new pod: hactl | stock | failed requests: hactl | stock |\n|" + strings.Repeat("---|", 7) + "\n")
	columns := []func([]sample) string{
		func(some []sample) string { return medianAndWorst(some, sample.pause) },
		func(some []sample) string { return medianAndWorst(some, sample.pod) },
		failedPerIncident,
	}
	for _, f := range failures() {
		fmt.Fprintf(&t, "| %s |", f.name)
		for _, column := range columns {
			for _, plane := range []string{ours, theirs} {
				cell := "–"
				if some := of(all, plane, f.name, setting{}); len(some) > 0 {
					cell = column(some)
				}
				fmt.Fprintf(&t, " %s |", cell)
			}
		}
		t.WriteString("\n")
	}
	return t.String()
}

// pause returns the longer of the reader's and the writer's gap.
func (s sample) pause() gap {
	if s.Read > s.Write {
		return s.reader()
	}
	return s.writer()
}

// noticed returns what users notice of this failure: the wait of a new pod if it hits the scheduler,
// and otherwise the pause of the API.
func (f failure) noticed(s sample) gap {
	if f.at == schedulerPart {
		return s.pod()
	}
	return s.pause()
}

func medianAndWorst(some []sample, by func(sample) gap) string {
	gaps := sorted(some, by)
	return fmt.Sprintf("%s (%s)", gaps[len(gaps)/2].seconds(), gaps[len(gaps)-1].seconds())
}

// failedPerIncident returns the median and the maximum of the failed requests.
func failedPerIncident(some []sample) string {
	var failed []int
	for _, s := range some {
		failed = append(failed, s.Failed)
	}
	slices.Sort(failed)
	return fmt.Sprintf("%s (%s)", thousands(failed[len(failed)/2]), thousands(failed[len(failed)-1]))
}

func thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}

func requests(some []sample) (failed, sent int) {
	for _, s := range some {
		failed, sent = failed+s.Failed, sent+s.Sent
	}
	return failed, sent
}

func sorted(some []sample, by func(sample) gap) []gap {
	var out []gap
	for _, s := range some {
		out = append(out, by(s))
	}
	slices.SortFunc(out, func(a, b gap) int { return cmp.Compare(a.Duration, b.Duration) })
	return out
}

// spread returns the median, the 90th percentile and the maximum.
func spread(some []sample, by func(sample) gap) string {
	gaps := sorted(some, by)
	return gaps[len(gaps)/2].seconds() + " / " + gaps[len(gaps)*9/10].seconds() + " / " + gaps[len(gaps)-1].seconds()
}

func (g gap) seconds() string {
	text := fmt.Sprintf("%.2f", g.Seconds())
	if g.Duration >= 10*time.Second {
		text = fmt.Sprintf("%.0f", g.Seconds())
	}
	if g.open {
		text = "> " + text
	}
	return text
}

// The table in a page is between these lines.
const (
	tableBegins = "<!-- go run ./bench/failover -write -->\n"
	tableEnds   = "<!-- end -->\n"
)

// replaceTable replaces the table in the page.
func replaceTable(page, table string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, begins := strings.Cut(string(text), tableBegins)
	_, after, ends := strings.Cut(rest, tableEnds)
	if !begins || !ends {
		return fmt.Errorf("%s: want the lines %q and %q around its table", page, strings.TrimSpace(tableBegins), strings.TrimSpace(tableEnds))
	}
	return os.WriteFile(page, []byte(before+tableBegins+table+tableEnds+after), 0o644)
}
