package preflight

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/finding"
)

// Report is the result of all checks. `hactl preflight -o json` prints it, and docs/reference/preflight.md
// describes it.
type Report struct {
	Cluster  string       `json:"cluster"` // empty: not known
	Master   string       `json:"master"`  // empty: not known
	Address  string       `json:"address"`
	Ready    bool         `json:"ready"` // there are no errors
	Findings finding.List `json:"findings"`
	Passed   []string     `json:"passed"` // checks without findings
	// NotChecked are checks that did not apply, with the reason.
	NotChecked []NotChecked `json:"notChecked"`
}

// NotChecked is a check that was not done.
type NotChecked struct {
	Check   string `json:"check"`
	Because string `json:"because"`
}

// NewReport evaluates the facts. Errors of the checks named in ignore become warnings; All means
// every check. CheckIgnore finds wrong names.
func NewReport(f Facts, ignore []string) *Report {
	return newReport(f, checksFor(onMaster, worker{}), ignore)
}

func newReport(f Facts, checks []check, ignore []string) *Report {
	r := &Report{Master: f.Master.Name, Address: f.Master.Address, Passed: []string{}, NotChecked: []NotChecked{}}
	if f.Cluster != nil {
		r.Cluster = f.Cluster.Name
	}
	r.judge(&f, checks, ignore)
	return r
}

// judge runs the checks, and adds their findings.
func (r *Report) judge(f *Facts, checks []check, ignore []string) {
	r.Findings = finding.NewList(evaluate(f, checks), ignore)
	void := map[string]string{}
	for _, c := range checks {
		if c.void != nil && c.void(f) != "" {
			void[c.name] = c.void(f)
			r.NotChecked = append(r.NotChecked, NotChecked{strings.TrimSuffix(c.name, "-"), void[c.name]})
		}
	}
	for _, n := range names(f, checks) {
		if void[n] == "" && !r.Findings.Has(n) {
			r.Passed = append(r.Passed, n)
		}
	}
	r.Ready = r.Findings.Count(Error) == 0
}

// Merge adds the report on the same machine as a node; nil: it is none. The node's findings about swap
// and control groups replace the master's warnings, which say the same.
func (r *Report) Merge(node *Report) {
	if node == nil {
		return
	}
	all := slices.DeleteFunc(r.Findings, func(f Finding) bool {
		same := f.Check == CheckSwap || f.Check == CheckCgroups
		superseded := same && f.Level == Warning && !f.Ignored && node.Findings.Has(f.Check)
		return superseded || slices.Contains(node.Findings, f)
	})
	r.Findings, r.Ready = finding.NewList(append(all, node.Findings...), nil), r.Ready && node.Ready
	for _, name := range node.Passed {
		if !slices.Contains(r.Passed, name) {
			r.Passed = append(r.Passed, name)
		}
	}
	r.Passed = slices.DeleteFunc(r.Passed, r.Findings.Has)
}

// Err returns nil if the machine is ready, and otherwise an error with the exit code
// exitcode.Unhealthy. It does not repeat the findings, so print the report as well.
func (r *Report) Err() error {
	if r.Ready {
		return nil
	}
	return exitcode.Errorf(exitcode.Unhealthy, "preflight: %s on %s", plural(r.Findings.Count(Error), "error"), r.who()).
		WithHint("apply the fixes above, or insist with --ignore-preflight %s", strings.Join(r.Findings.Errors(), ","))
}

func (r *Report) who() string {
	if r.Master == "" {
		return "this machine"
	}
	return fmt.Sprintf("master %s (%s)", r.Master, r.Address)
}

// Table writes r as text.
func (r *Report) Table(w io.Writer) error {
	var b strings.Builder
	verdict := "ready"
	if !r.Ready {
		verdict = "not ready"
	}
	fmt.Fprintf(&b, "%s is %s: %s, %s\n", plain.Text(r.who()), verdict, plural(r.Findings.Count(Error), "error"), plural(r.Findings.Count(Warning), "warning"))
	b.WriteString(r.Findings.String())
	if len(r.Passed)+len(r.NotChecked) > 0 {
		b.WriteByte('\n')
	}
	if len(r.Passed) > 0 {
		fmt.Fprintf(&b, "passed       %s\n", strings.Join(foldPorts(r.Passed), ", "))
	}
	for _, n := range r.NotChecked {
		fmt.Fprintf(&b, "not checked  %s: %s\n", n.Check, plain.Text(n.Because))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// foldPorts replaces the names of port checks by their number.
func foldPorts(names []string) []string {
	isPort := func(name string) bool { return strings.HasPrefix(name, portPrefix) }
	first := slices.IndexFunc(names, isPort)
	if first < 0 {
		return names
	}
	others := slices.DeleteFunc(slices.Clone(names), isPort)
	return slices.Insert(others, first, plural(len(names)-len(others), "port"))
}

func plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}
