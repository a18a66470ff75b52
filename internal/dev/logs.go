package dev

import (
	"context"
	"io"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master/logs"
)

// LogOptions says what Logs prints.
type LogOptions struct {
	Host   string
	Proc   string // a unit or one of its short names; empty: all, with the unit's name on each line
	Lines  int    // the last lines of each file; 0 means all
	Follow bool   // continue until ctx ends
}

// Logs prints the logs of a host's processes.
func (f *Directory) Logs(ctx context.Context, w io.Writer, opts LogOptions) error {
	if err := f.host(opts.Host); err != nil {
		return err
	}
	o := logs.Options{Lines: opts.Lines, Follow: opts.Follow}
	if opts.Proc != "" {
		o.Units = []string{opts.Proc}
	}
	err := logs.Files(ctx, f.Layout(opts.Host), o, w)
	if exitcode.Of(err) == exitcode.Usage { // no such process
		return exitcode.Errorf(exitcode.Usage, "%s: %w", opts.Host, err).WithHint("%s", Command(f.Dir, "logs "+opts.Host))
	}
	return err
}
