// Package progress shows how far a download or a build has come: on a terminal in one line that
// changes, elsewhere with a new line now and then.
package progress

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"time"
)

// Printer says where and how progress is shown. Its zero value prints nothing.
type Printer struct {
	W        io.Writer
	Name     string        // the command's name, before each line
	Terminal bool          // see IsTerminal
	Every    time.Duration // between two lines without a terminal; default 15s
}

// Say prints a separate line.
func (p Printer) Say(format string, args ...any) {
	if p.W != nil {
		fmt.Fprintf(p.W, "%s: %s\n", p.Name, fmt.Sprintf(format, args...))
	}
}

// Task is the progress of one long task.
type Task struct {
	out   Printer
	start time.Time
	last  time.Time
	open  bool // the line on the terminal has not been ended yet
}

// Start begins a task.
func (p Printer) Start() *Task {
	p.W = cmp.Or(p.W, io.Discard)
	if p.Every <= 0 {
		p.Every = 15 * time.Second
	}
	now := time.Now()
	return &Task{out: p, start: now, last: now}
}

// Update shows text with the time since the task began, if an update is due.
func (t *Task) Update(format string, args ...any) {
	now := time.Now()
	if !t.out.Terminal && now.Sub(t.last) < t.out.Every {
		return
	}
	t.last = now
	t.print(fmt.Sprintf(format, args...), !t.out.Terminal)
}

// Done ends the task's line with text.
func (t *Task) Done(format string, args ...any) {
	t.print(fmt.Sprintf(format, args...), true)
}

// Abort ends the task without a word, and moves the terminal to a new line.
func (t *Task) Abort() {
	if t.open {
		fmt.Fprintln(t.out.W)
		t.open = false
	}
}

func (t *Task) print(text string, end bool) {
	line := fmt.Sprintf("%s: %s, %s", t.out.Name, text, time.Since(t.start).Round(time.Second))
	if t.out.Terminal {
		line = "\r\x1b[K" + line // go to the start of the line, and clear it
	}
	if end {
		line += "\n"
	}
	t.open = !end
	fmt.Fprint(t.out.W, line)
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
