// Package finding represents problems found by checks, with their fixes. hactl preflight and
// hactl upgrade plan use it to print them and to let users ignore checks.
package finding

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
)

// Levels of a Finding.
const (
	Error   = "error"   // the command must not continue
	Warning = "warning" // the command may continue, but the user should know
)

// All means every check, in a list of checks to ignore.
const All = "all"

// Finding is one problem.
type Finding struct {
	Check   string `json:"check"`             // the stable name, for --ignore
	Level   string `json:"level"`             // Error or Warning
	Ignored bool   `json:"ignored,omitempty"` // an error that the user chose to treat as a warning
	Problem string `json:"problem"`
	Fix     string `json:"cure"` // the next command to type, or what to do
}

// Verdict collects the findings of one check.
type Verdict struct {
	Check    string
	Findings []Finding
}

// Add adds a finding with a formatted problem.
func (v *Verdict) Add(level, fix, format string, args ...any) {
	v.Findings = append(v.Findings, Finding{Check: v.Check, Level: level, Problem: fmt.Sprintf(format, args...), Fix: fix})
}

// List is a list of findings in the order in which they are printed.
type List []Finding

// NewList sorts errors first, and marks those of the checks to ignore.
func NewList(found []Finding, ignore []string) List {
	list := append(List{}, found...)
	for i, f := range list {
		if f.Level == Error && slices.ContainsFunc(ignore, func(n string) bool { return strings.EqualFold(n, f.Check) || strings.EqualFold(n, All) }) {
			list[i].Level, list[i].Ignored = Warning, true
		}
	}
	slices.SortStableFunc(list, func(a, b Finding) int { return strings.Compare(a.Level, b.Level) })
	return list
}

// Count returns the number of findings with the level.
func (l List) Count(level string) int {
	n := 0
	for _, f := range l {
		if f.Level == level {
			n++
		}
	}
	return n
}

// Errors returns the names of the checks that found errors.
func (l List) Errors() []string {
	var names []string
	for _, f := range l {
		if f.Level == Error && !slices.Contains(names, f.Check) {
			names = append(names, f.Check)
		}
	}
	return names
}

// Has reports whether the check found anything.
func (l List) Has(check string) bool {
	return slices.ContainsFunc(l, func(f Finding) bool { return f.Check == check })
}

// String formats the list for people: each finding with its fix, after an empty line.
func (l List) String() string {
	width := 0
	for _, f := range l {
		width = max(width, len(f.Check))
	}
	var b strings.Builder
	if len(l) > 0 {
		b.WriteByte('\n')
	}
	for _, f := range l {
		note := ""
		if f.Ignored {
			note = " (an error, ignored)"
		}
		fmt.Fprintf(&b, "%-7s  %-*s  %s%s\n", f.Level, width, f.Check, plain.Text(f.Problem), note)
		fmt.Fprintf(&b, "%-7s  %-*s  try: %s\n", "", width, "", plain.Text(f.Fix))
	}
	return b.String()
}

// CheckIgnore returns an error if ignore contains a name that is not a check. Case does not
// matter.
func CheckIgnore(ignore, checks []string) error {
	checks = append([]string{All}, checks...)
	var unknown []string
	for _, name := range ignore {
		if !slices.ContainsFunc(checks, func(n string) bool { return strings.EqualFold(n, name) }) {
			unknown = append(unknown, fmt.Sprintf("%q", name))
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	return fmt.Errorf("there is no check %s, only %s", strings.Join(unknown, ", "), strings.Join(checks, ", "))
}
