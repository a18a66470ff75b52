package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
)

// deskHints returns the Hints for the cluster that the user has selected.
func deskHints(c *cli.Context, e *env) *relay.Hints {
	h := commandHints(c)
	if selected, err := contexts.Get(e.getenv, contextName(c, e)); err == nil && !c.IsSet("config") {
		h.Flags, h.File = "--context "+selected.Name, selected.File
		if cluster, err := selected.Cluster(); err == nil {
			h.Machines = cluster.Machines()
		}
	}
	return h
}

// commandHints returns Hints that know the commands, but no cluster.
func commandHints(c *cli.Context) *relay.Hints {
	h := &relay.Hints{}
	walk("", c.App.Commands, func(path string, command *cli.Command) {
		switch {
		case slices.ContainsFunc(command.Subcommands, func(sub *cli.Command) bool { return sub.Name != "help" }):
		case flagOf(command.Flags, "via") != nil:
			h.Relayed = append(h.Relayed, path)
		case among(onlyOnLinux, path) && !strings.HasPrefix(path, "dev "):
			h.OnMaster = append(h.OnMaster, path)
		}
	})
	return h
}

// applyHints returns a function that points the commands in a text at the cluster of file, whichever context is the
// current one. It looks for the file's context each time, because a new cluster gets one only at the end.
func applyHints(c *cli.Context, e *env, cluster *config.Cluster, file string) func(string) string {
	return func(text string) string {
		var flags string
		if own := contexts.Naming(e.getenv, file); len(own) > 0 && !cluster.IsPractice() {
			flags = "--context " + own[0].Name
		}
		if c.IsSet("config") {
			text = strings.ReplaceAll(text, "hactl apply --", "hactl apply -f "+plain.Word(file)+" --")
		}
		lines, commands := strings.Split(text, "\n"), commandHints(c).Relayed
		for i, line := range lines {
			h := &relay.Hints{Flags: flags, Relayed: commands, Machines: cluster.Machines()}
			lines[i] = h.Adapt(line)
			if h.Note() != "" {
				lines[i] += " (" + h.Note() + ")"
			}
		}
		return strings.Join(lines, "\n")
	}
}

// rewordedError is an error with another text.
type rewordedError struct {
	text  string
	cause error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.cause }

// adaptError passes err's text and hint through adapt.
func adaptError(adapt func(string) string, err error) error {
	coded, ok := errors.AsType[*exitcode.Error](err)
	if !ok {
		return err
	}
	adapted := *coded
	adapted.Err, adapted.Hint = rewordedError{adapt(err.Error()), err}, adapt(coded.Hint)
	return &adapted
}

// adaptHint returns err with a hint for this machine.
func adaptHint(h *relay.Hints, err error) error {
	coded, ok := errors.AsType[*exitcode.Error](err)
	if !ok || coded.Hint == "" {
		return err
	}
	adapted := *coded
	adapted.Err, adapted.Hint = err, h.Adapt(coded.Hint)
	if h.Note() != "" {
		adapted.Hint += " (" + h.Note() + ")"
	}
	return &adapted
}

// runWithHints runs job, and adapts its messages. reports says that its output is prose, too, and not data.
func runWithHints(ctx context.Context, e *env, job relay.Job, on *remote.Host, h *relay.Hints, reports bool) error {
	h.Via = on.Name()
	stdout, stderr := h.Writer(e.stdout), h.Writer(lossy{e.stderr})
	if job.Stderr = stderr; reports {
		job.Stdout = stdout
	}
	err := job.Run(ctx, on)
	_, _ = stdout.Close(), stderr.Close() // a line without an end was cut off, which err says
	if note := h.Note(); note != "" && !e.errorsAsJSON {
		fmt.Fprintf(e.stderr, "note: %s\n", note)
	}
	return err
}
