package logs

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
)

// Options selects log lines.
type Options struct {
	Units  []string  // units or singletons, also by their short names; empty: all
	Lines  int       // only the last ones (of each file, or of the journal); 0: all
	Since  time.Time // zero: from the beginning
	Follow bool      // keep printing until ctx ends
}

// Print writes the logs of the machine with this layout to stdout.
func Print(ctx context.Context, l layout.Layout, o Options, stdout, stderr io.Writer) error {
	if _, err := os.Stat(l.UnitsFile()); err == nil {
		return Files(ctx, l, o, stdout)
	}
	cmd := exec.CommandContext(ctx, "journalctl", journalArgs(l, o)...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	if err := cmd.Run(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("journalctl: %w", err)
	}
	return nil
}

// unitsOf returns the units that may have the log of what a user typed: a singleton writes to the
// log of its podmaster.
func unitsOf(typed string) []string {
	name := master.FullName(typed)
	return []string{name, master.Podmaster + name}
}

func journalArgs(l layout.Layout, o Options) []string {
	args := []string{"--no-pager", "--output=short-iso-precise"}
	if l.Root != "" {
		args = append(args, "--root="+l.Root)
	}
	var units []string
	for _, typed := range o.Units {
		units = append(units, unitsOf(typed)...)
	}
	if units == nil {
		units = []string{"hactl-*", master.APIServer, master.Podmaster + "*", "kubelet"}
	}
	for _, u := range units {
		args = append(args, "--unit="+u)
	}
	if o.Lines > 0 {
		args = append(args, "--lines="+strconv.Itoa(o.Lines))
	} else {
		args = append(args, "--no-tail") // --follow alone begins with ten lines
	}
	if !o.Since.IsZero() {
		args = append(args, "--since=@"+strconv.FormatInt(o.Since.Unix(), 10))
	}
	if o.Follow {
		args = append(args, "--follow")
	}
	return args
}
