package apply

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// board prints the machines' progress: whole lines, each after its machine's name. While it is live, it
// only prints a summary (board_summary.go), below which a terminal shows what each machine is doing.
type board struct {
	mu       sync.Mutex
	w        io.Writer
	machines []config.Machine
	width    int
	verbose  bool     // it never becomes live
	screen   *screen  // nil: w is no terminal
	summary  *summary // nil: it is not live

	adapt      func(string) string // Config.Adapt
	stopFrames func()
}

func newBoard(w io.Writer, c *config.Cluster, verbose bool) *board {
	b := &board{w: w, machines: c.Machines(), screen: screenOf(w), verbose: verbose, stopFrames: func() {}}
	for _, m := range b.machines {
		b.width = max(b.width, len(m.Name))
	}
	return b
}

// show prints the plan: a line for each task if whole is set, or else a line for all machines that do the same.
func (b *board) show(p *plan.Plan, whole bool) {
	type entry struct {
		first, last int // stages
		machines    []string
		about       string
	}
	var entries []*entry
	for i, s := range p.Stages {
		for _, t := range s.Tasks {
			same := slices.IndexFunc(entries, func(e *entry) bool { return e.about == t.About && e.last >= i })
			if same < 0 || whole || b.verbose {
				same, entries = len(entries), append(entries, &entry{first: i + 1, about: t.About})
			}
			entries[same].last, entries[same].machines = i+1, append(entries[same].machines, t.Machine)
		}
	}
	for _, e := range entries {
		if e.last > e.first {
			e.about += fmt.Sprintf(" (in %d turns)", e.last-e.first+1)
		}
		fmt.Fprintf(b.w, "plan %2d  %s\n", e.first, b.line(summarize(e.machines), e.about))
	}
	for _, name := range slices.Sorted(maps.Keys(p.Skipped)) {
		fmt.Fprintf(b.w, "skip     %s\n", b.line(name, p.Skipped[name]))
	}
}

// live summarizes the machines' lines until endLive is called. Meanwhile nothing else may use the terminal.
func (b *board) live() {
	if b.verbose {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.summary = newSummary(b.line, time.Now())
	ctx, cancel := context.WithCancel(context.Background())
	var frames sync.WaitGroup
	frames.Go(func() {
		for sleep.For(ctx, framePause) {
			b.update(func(s *summary) {
				if b.screen == nil {
					s.breakSilence(time.Now())
				}
				b.flush()
			})
		}
	})
	b.stopFrames = func() { cancel(); frames.Wait() }
}

// endLive does nothing unless the board is live.
func (b *board) endLive() {
	b.stopFrames()
	b.update(func(s *summary) { s.end(); b.flush(); b.summary = nil })
}

// update calls f if the board is live.
func (b *board) update(f func(*summary)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.summary != nil {
		f(b.summary)
	}
}

// flush prints the summary's new lines.
func (b *board) flush() {
	lines := b.summary.take(time.Now())
	if b.screen != nil {
		b.screen.draw(lines, b.summary.current())
		return
	}
	for _, line := range lines {
		fmt.Fprintln(b.w, line)
	}
}

// finished ends a machine's task. The lines of an interrupted task are not printed, because they would explain nothing.
func (b *board) finished(t plan.Task, err error, interrupted bool) {
	b.update(func(s *summary) { s.finish(t.Machine, t.About, err, interrupted) })
}

// prepared ends the uploads and checks. Their errors explain themselves.
func (b *board) prepared(err error) {
	b.update(func(s *summary) {
		if err == nil {
			for _, name := range s.atWork() {
				s.finish(name, "checks", nil, false)
			}
		}
	})
	b.stageEnded()
}

func (b *board) stageEnded() { b.update(func(s *summary) { s.endStage(time.Now()) }) }

func (b *board) line(machine, text string) string {
	return plain.Line(fmt.Sprintf("%-*s  %s", b.width, machine, text))
}

// summarize names a few machines, and counts the others.
func summarize(names []string) string {
	names = slices.SortedFunc(slices.Values(names), byName)
	if len(names) > 5 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
	}
	return strings.Join(names, ", ")
}

// byName puts w9 before w10.
func byName(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }

func (b *board) of(machine string) io.Writer { return &row{board: b, machine: machine} }

// row is the progress of one machine.
type row struct {
	*board
	machine string
	rest    []byte
	kind    kind // of the last line
}

func (r *row) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rest = append(r.rest, p...)
	for {
		line, rest, whole := bytes.Cut(r.rest, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		text := string(line)
		if strings.HasPrefix(bare(text), "try: ") {
			text = fromDesk(r.machines, r.machine, text)
			if r.adapt != nil {
				text = r.adapt(text)
			}
		}
		r.rest, r.kind = rest, kindOf(text, r.kind)
		switch {
		case r.kind == omitted || r.kind == blank:
		case r.summary != nil:
			r.summary.add(r.machine, text, r.kind)
		default:
			fmt.Fprintln(r.w, r.line(r.machine, text))
		}
	}
}
