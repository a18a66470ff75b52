package status

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// Watch shows one report after another.
type Watch struct {
	Format   string        // one of Formats
	Every    time.Duration // between two reports; default 1s
	Terminal bool          // redraw a table; otherwise a report is printed for every change
}

// Run writes reports until ctx ends, which is no error.
func (o Watch) Run(ctx context.Context, w io.Writer, report func(context.Context) *Report) error {
	isTable := o.Format == FormatTable || o.Format == FormatWide
	redraw := o.Terminal && isTable
	var last *Report
	for r := report(ctx); ctx.Err() == nil; r = report(ctx) {
		var err error
		switch {
		case redraw:
			// Move to the upper left and clear the screen; the scroll-back stays.
			_, _ = fmt.Fprint(w, "\x1b[H\x1b[2J")
			err = Render(w, r, o.Format)
		case last == nil || !Same(last, r):
			err = o.printChange(w, r, last == nil)
			last = r
		}
		if err != nil || !sleep.For(ctx, cmp.Or(o.Every, time.Second)) {
			return err
		}
	}
	return nil
}

// printChange writes one report of a stream: JSON on one line, YAML as one document, a table
// below its time.
func (o Watch) printChange(w io.Writer, r *Report, first bool) error {
	switch o.Format {
	case FormatJSON:
		return json.NewEncoder(w).Encode(r)
	case FormatYAML:
		_, _ = fmt.Fprintln(w, "---")
	default:
		if !first {
			_, _ = fmt.Fprintln(w)
		}
		_, _ = fmt.Fprintln(w, r.Time.Format(time.RFC3339))
	}
	return Render(w, r, o.Format)
}
