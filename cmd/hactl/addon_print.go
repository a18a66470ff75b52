package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/addon"
)

func printAddons(out io.Writer, all []addon.Info) error {
	rows := plain.Rows{{"ADD-ON", "SOURCE", "POLICY", "STATE", "READY", "NOTE"}}
	for _, a := range all {
		source, ready := "user", "-"
		if a.BuiltIn {
			source = "built-in"
		} else if a.FromFile {
			source = "cluster.yaml"
		}
		if a.Enabled && a.State != addons.Pending {
			ready = fmt.Sprintf("%d/%d", a.Ready, a.Objects)
		}
		note := a.Message
		if n := len(a.Drifted); n > 0 && note == "" {
			note = fmt.Sprintf("%d drifted", n)
		}
		if n := len(a.Kept); n > 0 && note == "" {
			note = fmt.Sprintf("%d kept", n)
		}
		rows.Add(a.Name, source, a.Policy, a.State, ready, cmp.Or(note, "-"))
	}
	return plain.Table(out, rows)
}

func printAddon(out io.Writer, a addon.Info) error {
	var b strings.Builder
	fmt.Fprintln(&b, a)
	if !a.Since.IsZero() {
		fmt.Fprintf(&b, "since       %s\n", a.Since.Format(time.RFC3339))
	}
	if a.Generation > 0 {
		fmt.Fprintf(&b, "generation  %d, stored %s\npolicy      %s\n", a.Generation, a.Changed.Format(time.RFC3339), plain.Text(string(a.Policy)))
	}
	for _, ref := range a.Drifted {
		fmt.Fprintf(&b, "drifted     %s\n", plain.Text(ref.String()))
	}
	for _, ref := range a.Kept {
		fmt.Fprintf(&b, "kept        %s\n", plain.Text(ref.String()))
	}
	for _, r := range a.Repairs {
		what := strings.Join(append([]string{r.String()}, r.Fields...), " ")
		fmt.Fprintf(&b, "repaired    %s; %dx, last at %s\n", plain.Text(what), r.Times, r.Last.Format(time.RFC3339))
	}
	_, err := io.WriteString(out, b.String())
	return err
}

func changeLine(verb string, c addon.Change) string {
	line := verb + " " + c.String()
	if c.Reason != "" {
		line += " (" + c.Reason + ")"
	}
	return plain.Text(line)
}

func printAddonDiff(out io.Writer, r *addon.Result) {
	for _, c := range r.Changes {
		if c.Action == applier.Unchanged {
			continue
		}
		fmt.Fprintln(out, changeLine("would "+string(c.Action), c))
		for line := range strings.Lines(c.Diff) {
			fmt.Fprintln(out, plain.Line(strings.TrimSuffix(line, "\n")))
		}
	}
}

func printAddonResult(out io.Writer, r *addon.Result, later bool) {
	unchanged := 0
	for _, c := range r.Changes {
		switch {
		case c.Action == applier.Unchanged:
			unchanged++
		case r.DryRun:
			fmt.Fprintln(out, changeLine("would "+string(c.Action), c))
		case later:
			fmt.Fprintln(out, changeLine("will "+string(c.Action), c))
		case c.Action == applier.Keep:
			fmt.Fprintln(out, changeLine("kept", c))
		default:
			c.Reason = "" // what the dry run could not check has been applied
			fmt.Fprintln(out, changeLine(string(c.Action)+"d", c))
		}
	}
	switch {
	case r.DryRun:
		fmt.Fprintf(out, "dry run: nothing was changed; %d of %d objects are up to date\n", unchanged, len(r.Changes))
	case r.Addon == nil:
		fmt.Fprintf(out, "add-on %s is removed\n", r.Name)
	default:
		fmt.Fprintln(out, r.Addon)
	}
}
