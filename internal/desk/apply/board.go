package apply

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// board prints the machines' progress: whole lines, each after its machine's name. While it is live, a
// terminal shows only each machine's last one.
type board struct {
	mu     sync.Mutex
	w      io.Writer
	width  int
	screen *screen // nil: w is no terminal
	isLive bool
}

func newBoard(w io.Writer, c *config.Cluster) *board {
	b := &board{w: w, screen: screenOf(w)}
	for _, m := range c.Machines() {
		b.width = max(b.width, len(m.Name))
	}
	return b
}

func (b *board) show(p *plan.Plan) {
	for i, s := range p.Stages {
		for _, t := range s.Tasks {
			fmt.Fprintf(b.w, "plan %2d  %-*s  %s\n", i+1, b.width, t.Machine, t.About)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Skipped)) {
		fmt.Fprintf(b.w, "skip     %-*s  %s\n", b.width, name, p.Skipped[name])
	}
}

// live redraws the lines in place until stop is called. Meanwhile nothing else may use the terminal.
func (b *board) live() (stop func()) {
	if b.screen == nil {
		return func() {}
	}
	draw := func(final bool) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.isLive = !final
		b.screen.draw(final)
	}
	b.screen.machines = map[string]*activity{}
	draw(false)
	ctx, cancel := context.WithCancel(context.Background())
	var frames sync.WaitGroup
	frames.Go(func() {
		for sleep.For(ctx, framePause) {
			draw(false)
		}
	})
	return func() { cancel(); frames.Wait(); draw(true) }
}

// finished makes a task's outcome the live line of its machine.
func (b *board) finished(t plan.Task, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	outcome := "done: "
	if err != nil {
		outcome = "failed: "
	}
	if b.isLive {
		b.screen.finish(t.Machine, b.line(t.Machine, outcome+t.About), err != nil)
	}
}

func (b *board) line(machine, text string) string {
	return plain.Line(fmt.Sprintf("%-*s  %s", b.width, machine, text))
}

func (b *board) of(machine string) io.Writer { return &row{board: b, machine: machine} }

type row struct {
	*board
	machine string
	rest    []byte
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
		switch r.rest = rest; {
		case len(line) == 0, bytes.HasPrefix(line, []byte(`{"error":`)): // errors are listed at the end
		case r.isLive:
			r.screen.add(r.machine, r.line(r.machine, string(line)))
		default:
			fmt.Fprintln(r.w, r.line(r.machine, string(line)))
		}
	}
}
