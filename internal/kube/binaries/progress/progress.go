package binaries

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// progress shows the progress of a long task: on a terminal in one line that changes, elsewhere
// with a new line now and then.
type progress struct {
	w     io.Writer
	name  string // the name of this program
	tty   bool
	every time.Duration // time between two lines if there is no terminal
	start time.Time
	last  time.Time
	open  bool // the line on the terminal has not been ended yet
}

func (s *Store) progress() *progress {
	now := time.Now()
	return &progress{w: s.cfg.Stderr, name: s.cfg.Name, tty: s.cfg.Terminal, every: s.cfg.Every, start: now, last: now}
}

// update shows text with the time since the task began, if an update is due.
func (p *progress) update(format string, args ...any) {
	now := time.Now()
	if !p.tty && now.Sub(p.last) < p.every {
		return
	}
	p.last = now
	p.print(fmt.Sprintf(format, args...), !p.tty)
}

// done ends the task's line with text.
func (p *progress) done(format string, args ...any) {
	p.print(fmt.Sprintf(format, args...), true)
}

// abort moves the terminal to a new line.
func (p *progress) abort() {
	if p.open {
		fmt.Fprintln(p.w)
		p.open = false
	}
}

func (p *progress) print(text string, end bool) {
	var b strings.Builder
	if p.tty {
		b.WriteString("\r\x1b[K") // go to the start of the line, and clear it
	}
	fmt.Fprintf(&b, "%s: %s, %s", p.name, text, time.Since(p.start).Round(time.Second))
	if end {
		b.WriteByte('\n')
	}
	p.open = !end
	fmt.Fprint(p.w, b.String())
}

// say prints a separate line.
func (s *Store) say(format string, args ...any) {
	fmt.Fprintf(s.cfg.Stderr, "%s: %s\n", s.cfg.Name, fmt.Sprintf(format, args...))
}

// IsTerminal reports whether w is a terminal on which a line can be rewritten.
func IsTerminal(w io.Writer, getenv func(string) string) bool {
	f, ok := w.(*os.File)
	if !ok || getenv("TERM") == "" || getenv("TERM") == "dumb" {
		return false
	}
	fi, err := f.Stat()
	return err == nil && fi.Mode()&os.ModeCharDevice != 0 && f.Name() != os.DevNull
}
