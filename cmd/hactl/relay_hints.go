package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
)

// deskHints returns the Hints for the cluster that the user has selected.
func deskHints(c *cli.Context, e *env) *relay.Hints {
	h := &relay.Hints{}
	if selected, err := contexts.Get(e.getenv, contextName(c, e)); err == nil && !c.IsSet("config") {
		h.Flags, h.File = "--context "+selected.Name, selected.File
		if cluster, err := selected.Cluster(); err == nil {
			h.Machines = cluster.Machines()
		}
	}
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

// adaptHint returns err with a hint for this machine.
func adaptHint(h *relay.Hints, err error) error {
	coded, ok := errors.AsType[*exitcode.Error](err)
	if !ok || coded.Hint == "" {
		return err
	}
	adapted := *coded
	if adapted.Err, adapted.Hint = err, h.Adapt(coded.Hint); h.Note() != "" {
		adapted.Hint += " (" + h.Note() + ")"
	}
	return &adapted
}

// runWithHints runs job, and adapts its messages. reports says that its output is prose, too, and not data.
func runWithHints(ctx context.Context, e *env, job relay.Job, on *remote.Host, h *relay.Hints, reports bool) error {
	h.Via = on.Name()
	stdout, stderr := h.Writer(e.stdout), h.Writer(e.stderr)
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
