package apply

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	keptLines = 50 // of each task, for the case that it fails
	// A log says what the machines are doing after minSilence, and then half as often each time.
	minSilence, maxSilence = 30 * time.Second, 2 * time.Minute
	maxReports             = 3 // lines, each time
)

// summary decides what a run prints without -v: a line for each stage, each warning once, and the last lines
// of a task that fails. Its length does not depend on the number of machines.
type summary struct {
	line func(machine, text string) string

	tasks   map[string][]string // the last lines of each machine that is at work
	done    groups              // the stage's tasks, by what they were about
	warned  groups              // by gist
	repeats map[string]bool     // the machine's last warning had been printed before

	pending        []string // yet to be printed
	began, printed time.Time
	silence        time.Duration
}

func newSummary(line func(machine, text string) string, now time.Time) *summary {
	return &summary{line: line, tasks: map[string][]string{}, repeats: map[string]bool{}, began: now, printed: now, silence: minSilence}
}

// groups are machines that have said the same, in the order of each group's first machine.
type groups []*group

type group struct {
	key, text string
	machines  []string
}

// add reports whether the key is new.
func (all *groups) add(key, text, machine string) bool {
	i := slices.IndexFunc(*all, func(g *group) bool { return g.key == key })
	if i < 0 {
		*all = append(*all, &group{key, text, []string{machine}})
	} else if g := (*all)[i]; !slices.Contains(g.machines, machine) {
		g.machines = append(g.machines, machine)
	}
	return i < 0
}

func (s *summary) print(machines, text string) { s.pending = append(s.pending, s.line(machines, text)) }

// take returns the lines that are to be printed.
func (s *summary) take(now time.Time) (lines []string) {
	lines, s.pending = s.pending, nil
	if len(lines) > 0 {
		s.printed = now
	}
	return lines
}

func (s *summary) add(machine, line string, k kind) {
	last := s.tasks[machine]
	s.tasks[machine] = append(last[max(0, len(last)-keptLines+1):], line)
	switch k {
	case warning, notice:
		s.repeats[machine] = !s.warned.add(withoutNumbers(line), bare(line), machine)
		if !s.repeats[machine] {
			s.print(machine, bare(line))
		}
	case warningRest, noticeRest:
		if !s.repeats[machine] {
			s.print(machine, "  "+bare(line))
		}
	default:
	}
}

// finish ends a machine's task. After a failure its lines are printed, because the error may refer to them.
func (s *summary) finish(machine, about string, err error, interrupted bool) {
	switch {
	case err == nil:
		s.done.add("done: "+about, "", machine)
	case interrupted:
		s.done.add("stopped: "+about, "", machine)
	default:
		for _, line := range s.tasks[machine] {
			s.print(machine, line)
		}
		s.print(machine, "failed: "+about)
	}
	delete(s.tasks, machine)
}

func (s *summary) endStage(now time.Time) {
	for _, g := range s.done {
		s.print(summarize(g.machines), fmt.Sprintf("%s (%s)", g.key, now.Sub(s.began).Round(time.Second)))
	}
	clear(s.tasks)
	s.done, s.began, s.silence = nil, now, minSilence
}

// end names the machines of the warnings that were printed for only one of them.
func (s *summary) end() {
	clear(s.tasks)
	titles := map[string][]string{}
	for _, g := range s.warned {
		if len(g.machines) > 1 {
			names := strings.Join(slices.SortedFunc(slices.Values(g.machines), byName), ", ")
			titles[names] = append(titles[names], title(g.text))
		}
	}
	for _, names := range slices.Sorted(maps.Keys(titles)) {
		s.print(names, "all had these warnings: "+strings.Join(titles[names], "; "))
	}
}

// title returns the name of a warning's check, or else its first words.
func title(warning string) string {
	text, _, _ := strings.Cut(strings.TrimLeft(strings.TrimPrefix(warning, "warning"), ": "), ": ")
	if words := strings.Fields(text); len(words) > 5 {
		return strings.Join(words[:5], " ") + " …"
	}
	return text
}

func (s *summary) atWork() []string { return slices.SortedFunc(maps.Keys(s.tasks), byName) }

// doing returns a machine's last line that is no advice.
func (s *summary) doing(machine string) (line string) {
	for _, line = range slices.Backward(s.tasks[machine]) {
		if !strings.HasPrefix(bare(line), "try: ") {
			break
		}
	}
	return line
}

// current returns a line for each machine that is at work.
func (s *summary) current() (lines []string) {
	for _, name := range s.atWork() {
		lines = append(lines, s.line(name, s.doing(name)))
	}
	return lines
}

// breakSilence says what the machines are doing, if nothing has been printed for long.
func (s *summary) breakSilence(now time.Time) {
	if len(s.pending) > 0 || len(s.tasks) == 0 || now.Sub(s.printed) < s.silence {
		return
	}
	s.silence = min(2*s.silence, maxSilence)
	var doing groups
	for _, name := range s.atWork() {
		if line := s.doing(name); len(doing) < maxReports-1 || slices.ContainsFunc(doing, func(g *group) bool { return g.key == withoutNumbers(line) }) {
			doing.add(withoutNumbers(line), bare(line), name)
		} else {
			doing.add("", "at other steps", name)
		}
	}
	for _, g := range doing {
		s.print(summarize(g.machines), fmt.Sprintf("after %s: %s", now.Sub(s.began).Round(time.Second), g.text))
	}
}
