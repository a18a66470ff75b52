package apply

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/hactl/hactl/internal/base/plain"
)

const framePause = 100 * time.Millisecond

// screen is a terminal whose last lines are redrawn.
type screen struct {
	out   io.Writer
	size  func() (columns, rows int)
	shown string // the last frame's lines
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

// draw prints lines that stay, and replaces the last frame by the current lines, as far as they fit.
func (s *screen) draw(stay, current []string) {
	const up, eraseLine, eraseRest, noWrap, wrap = "\x1b[A", "\x1b[K", "\x1b[J", "\x1b[?7l", "\x1b[?7h"
	columns, rows := s.size()
	if fit := max(1, rows-1); len(current) > fit { // the cursor needs a row, too
		current = append(current[:fit-1], fmt.Sprintf("and %d more at work", len(current)-fit+1))
	}
	var live bytes.Buffer
	for _, line := range current {
		text := []rune(line)
		fmt.Fprintf(&live, "%s%s\n", eraseLine, string(text[:min(len(text), columns)]))
	}
	if len(stay) == 0 && live.String() == s.shown {
		return
	}
	frame := bytes.NewBufferString("\r")
	frame.Write(bytes.Repeat([]byte(up), bytes.Count([]byte(s.shown), []byte("\n"))))
	for _, line := range stay {
		frame.WriteString(eraseRest + line + "\n")
	}
	frame.WriteString(noWrap + live.String() + wrap + eraseRest) // only the terminal knows how wide a character is
	s.shown = live.String()
	_, _ = s.out.Write(frame.Bytes())
}
