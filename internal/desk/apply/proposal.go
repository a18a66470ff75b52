package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// proposal makes the plan from the findings, shows it, and asks for the user's consent.
type proposal struct {
	*Config
	found  *findings
	board  *board
	result *Result

	plan *plan.Plan // its result
}

func (p *proposal) make(context.Context) error {
	made, err := plan.Make(p.found.Input)
	if err == nil {
		*p.plan = *made
	}
	return err
}

func (p *proposal) show() {
	p.result.planned(p.plan)
	p.showFiles()
	p.showSettings()
	p.board.show(p.plan, p.DryRun)
	p.result.setHealth(p.found.Lead(), p.found.Status)
}

// showFiles prints which files the run copies.
func (p *proposal) showFiles() {
	machines := map[string][]string{} // by the file's path on this machine
	for _, name := range slices.Sorted(maps.Keys(tasksByMachine(p.plan))) {
		for _, file := range p.filesOf(name).missing(p.found.copies[name]) {
			source := p.Files.copies[file].Source
			machines[source] = slices.Compact(append(machines[source], name))
		}
	}
	for _, source := range slices.Sorted(maps.Keys(machines)) {
		fmt.Fprintln(p.Progress, plain.Line(fmt.Sprintf("file  %s: copy to %s", source, plan.Summarize(machines[source]))))
	}
}

// showSettings prints what the file changes in the masters' cluster.yaml, and what harm that does.
func (p *proposal) showSettings() {
	for _, c := range p.plan.Changes {
		line := fmt.Sprintf("setting  %s: %s -> %s (on %s)", c.Setting, cmp.Or(c.From, "not set"), cmp.Or(c.To, "not set"), strings.Join(c.Masters, ", "))
		fmt.Fprintln(p.Progress, plain.Line(line))
	}
	if p.DryRun { // the notes follow at once
		return
	}
	for _, warning := range p.plan.Warnings {
		fmt.Fprintln(p.Progress, plain.Line("warning: "+warning))
	}
}

// ask returns an error unless the user agrees to the plan.
func (p *proposal) ask(context.Context) (err error) {
	yes := true
	switch {
	case p.plan.Question != "":
		yes, err = p.Confirm(p.plan.Question)
	case p.plan.Caution != "":
		yes, err = p.Caution(p.plan.Caution)
	}
	if err == nil && !yes {
		return exitcode.Errorf(exitcode.Refused, "it was not confirmed")
	}
	return err
}
