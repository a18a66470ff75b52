package apply

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"time"

	"golang.org/x/term"

	"github.com/hactl/hactl/internal/base/plain"
)

const (
	framePause = 100 * time.Millisecond
	keptLines  = 50 // of each task, for the case that it fails
)

// screen is a terminal whose last lines are redrawn: one for each machine, as far as they fit.
type screen struct {
	out  io.Writer
	size func() (columns, rows int)

	machines map[string]*activity
	clock    int      // counts the changes
	above    []string // lines that are yet to be printed, and then stay
	shown    string   // the last frame's lines
}

// activity is what a machine is doing.
type activity struct {
	lines   []string // the last ones of its task
	idle    bool
	warns   bool // its last line is a warning
	changed int
}

// screenOf returns nil unless w leads to a terminal that can move its cursor.
func screenOf(w io.Writer) *screen {
	f, ok := plain.Raw(w).(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return nil
	}
	size := func() (columns, rows int) {
		columns, rows, _ = term.GetSize(int(f.Fd()))
		return columns, rows
	}
	if columns, rows := size(); columns == 0 || rows == 0 {
		return nil
	}
	return &screen{out: f, size: size}
}

var (
	warning = regexp.MustCompile(`\b(warning|WARN)\b`)
	advice  = regexp.MustCompile(`  try: `)
)

func (s *screen) of(machine string) *activity {
	if s.machines[machine] == nil {
		s.machines[machine] = &activity{}
	}
	s.clock++
	s.machines[machine].changed = s.clock
	return s.machines[machine]
}

// add makes a line the machine's current one. A warning also stays, with its advice.
func (s *screen) add(machine, line string) {
	a := s.of(machine)
	if a.idle {
		a.idle, a.lines = false, nil
	}
	a.lines = append(a.lines[max(0, len(a.lines)-keptLines+1):], line)
	if a.warns = warning.MatchString(line) || a.warns && advice.MatchString(line); a.warns {
		s.above = append(s.above, line)
	}
}

// finish ends a machine's task with a last line. After a failure its lines stay: the error may refer to them.
func (s *screen) finish(machine, line string, failed bool) {
	a := s.of(machine)
	if failed {
		s.above = append(s.above, a.lines...)
	}
	a.idle, a.lines = true, []string{line}
}

// current returns at most n lines. If the machines do not fit, those at work come first, then the most recent.
func (s *screen) current(n int) (lines []string) {
	names, more := slices.Collect(maps.Keys(s.machines)), ""
	if len(names) > n {
		rank := func(name string) int {
			if a := s.machines[name]; a.idle {
				return a.changed
			}
			return s.clock + 1
		}
		slices.SortFunc(names, func(a, b string) int { return cmp.Or(rank(b)-rank(a), byName(a, b)) })
		hidden := names[n-1:]
		busy := len(slices.DeleteFunc(slices.Clone(hidden), func(name string) bool { return s.machines[name].idle }))
		names, more = names[:n-1], fmt.Sprintf("and %d more, %d of them at work", len(hidden), busy)
	}
	slices.SortFunc(names, byName)
	for _, name := range names {
		a := s.machines[name]
		lines = append(lines, a.lines[len(a.lines)-1])
	}
	if more != "" {
		lines = append(lines, more)
	}
	return lines
}

// byName puts w9 before w10.
func byName(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }

// draw replaces the last frame. The final one has all machines, and whole lines.
func (s *screen) draw(final bool) {
	const up, eraseLine, eraseRest, noWrap, wrap = "\x1b[A", "\x1b[K", "\x1b[J", "\x1b[?7l", "\x1b[?7h"
	columns, rows := s.size()
	var live bytes.Buffer
	if final {
		s.above = append(s.above, s.current(len(s.machines))...)
	} else {
		for _, line := range s.current(max(1, rows-1)) { // the cursor needs a row, too
			text := []rune(line)
			fmt.Fprintf(&live, "%s%s\n", eraseLine, string(text[:min(len(text), columns)]))
		}
	}
	if len(s.above) == 0 && live.String() == s.shown {
		return
	}
	frame := bytes.NewBufferString("\r")
	frame.Write(bytes.Repeat([]byte(up), bytes.Count([]byte(s.shown), []byte("\n"))))
	for _, line := range s.above {
		frame.WriteString(eraseRest + line + "\n")
	}
	frame.WriteString(noWrap + live.String() + wrap + eraseRest) // only the terminal knows how wide a character is
	s.above, s.shown = nil, live.String()
	_, _ = s.out.Write(frame.Bytes())
}
