package apply

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// board prints the machines' progress: whole lines, each after its machine's name.
type board struct {
	mu    sync.Mutex
	w     io.Writer
	width int
}

func newBoard(w io.Writer, c *config.Cluster) *board {
	b := &board{w: w}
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
		if r.rest = rest; len(line) > 0 && !bytes.HasPrefix(line, []byte(`{"error":`)) { // errors are listed at the end
			fmt.Fprintf(r.w, "%-*s  %s\n", r.width, r.machine, plain.Line(string(line)))
		}
	}
}
