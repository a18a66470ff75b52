package steps

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"
)

// The states of a step, as journals record them.
const (
	Begun = "begun"
	Done  = "done"
)

// Step is one step of a command.
type Step struct {
	Name string
	Do   Func
}

// Func does the work of a step. Its note, if any, is printed and kept in the Result.
type Func = func(context.Context) (note string, err error)

// Skip is the Func of a step that has nothing to do.
func Skip(context.Context) (string, error) { return "", nil }

// Names returns the names of the steps, in order.
func Names(steps []Step) []string {
	names := make([]string, len(steps))
	for i, s := range steps {
		names[i] = s.Name
	}
	return names
}

// Result describes a completed step. Its JSON is a contract (docs/reference/json.md).
type Result struct {
	Name    string  `json:"name"`
	Note    string  `json:"note"`
	Seconds float64 `json:"seconds"`
}

// Journal records on disk how far a command has come.
type Journal interface {
	Begin(step string) error
	Done(note string) error
}

// Runner runs the steps of one command, and prints its progress.
type Runner struct {
	Journal Journal // nil: none is kept

	progress io.Writer
	hook     func(step, state string)
	began    time.Time
	waiting  string // the reason for waiting that was printed last
}

// NewRunner returns a Runner that prints to progress. It calls hook once a step's state is in the
// journal; tests interrupt commands there. Both may be nil.
func NewRunner(progress io.Writer, hook func(step, state string)) *Runner {
	progress = cmp.Or(progress, io.Discard)
	if hook == nil {
		hook = func(string, string) {}
	}
	return &Runner{progress: progress, hook: hook, began: time.Now()}
}

// Run runs the steps in order until one fails or ctx ends, and returns those that were completed.
// The error of a step begins with its name.
func (r *Runner) Run(ctx context.Context, steps ...Step) (done []Result, err error) {
	for _, s := range steps {
		if ctx.Err() != nil {
			return done, context.Cause(ctx)
		}
		began := time.Now()
		note, err := r.run(ctx, s)
		if err != nil {
			return done, err
		}
		done = append(done, Result{s.Name, note, time.Since(began).Seconds()})
		if note != "" {
			r.Say("%s: %s", s.Name, note)
		}
	}
	return done, nil
}

func (r *Runner) run(ctx context.Context, s Step) (note string, err error) {
	if r.Journal != nil {
		if err := r.Journal.Begin(s.Name); err != nil {
			return "", err
		}
	}
	r.hook(s.Name, Begun)
	if note, err = s.Do(ctx); err != nil {
		if !strings.HasPrefix(err.Error(), s.Name+": ") {
			err = fmt.Errorf("%s: %w", s.Name, err)
		}
		return "", err
	}
	if r.Journal != nil {
		if err := r.Journal.Done(note); err != nil {
			return "", err
		}
	}
	r.hook(s.Name, Done)
	return note, nil
}

// Say prints a line that begins with the elapsed time.
func (r *Runner) Say(format string, args ...any) {
	SayAt(r.progress, r.began, fmt.Sprintf(format, args...))
}

// SayAt prints a line that begins with the time since began. Further lines are indented, so that quoted
// text cannot pass for a hint.
func SayAt(progress io.Writer, began time.Time, text string) {
	fmt.Fprintf(progress, "%6.1fs  %s\n", time.Since(began).Seconds(), strings.ReplaceAll(text, "\n", "\n         "))
}

// SayWaiting prints the reason for waiting, unless it is the one printed last.
func (r *Runner) SayWaiting(why string) {
	if why != r.waiting {
		r.waiting = why
		r.Say("waiting: %s", why)
	}
}
