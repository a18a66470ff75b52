package plan

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
)

// Plan describes an upgrade before it begins. `hactl upgrade plan -o json` prints it, and
// docs/reference/json.md describes its fields.
type Plan struct {
	Cluster  string       `json:"cluster"`
	Program  string       `json:"program,omitempty"` // hactl; empty: Kubernetes
	From     string       `json:"from"`              // the oldest running version; empty: unknown
	To       string       `json:"to"`                // the new version; empty: unknown
	Ready    bool         `json:"ready"`             // it is possible, and there are no errors, except ignored ones
	Seconds  float64      `json:"seconds"`
	Steps    []Step       `json:"steps"`
	Findings finding.List `json:"findings"`
	Passed   []string     `json:"passed"` // checks that found nothing
	// Emulates is the version as which the new one runs until it is finalized; empty: as itself.
	Emulates string `json:"emulates,omitempty"`
	Final    bool   `json:"final,omitempty"` // this is the finalization, and From the emulated version

	// Record is the upgrade, ready to begin; nil if it is impossible.
	Record *upgrade.Record `json:"-"`
	// First is a finalization that must come before it; nil: none.
	First *upgrade.Record `json:"-"`
}

// Step is one part of the upgrade on one master.
type Step struct {
	Master  string       `json:"master"`
	Part    upgrade.Part `json:"part"`
	Seconds float64      `json:"seconds"` // about
}

// partTime is about how long each part takes on an ordinary machine.
var partTime = map[upgrade.Part]time.Duration{
	upgrade.Programs: 10 * time.Second, upgrade.APIServer: 30 * time.Second, upgrade.Controllers: 10 * time.Second,
	upgrade.Hactl: 30 * time.Second,
}

// New judges the facts. Errors of the checks named in ignore become warnings; CheckIgnore checks
// these names.
func New(f Facts, ignore []string) *Plan {
	if f.Final {
		return newFinal(&f, ignore)
	}
	p := &Plan{Cluster: f.Cluster.Name, From: f.from(), To: f.to(), Steps: []Step{}}
	p.runChecks(&f, checks, ignore)
	versions := map[string]string{}
	for _, s := range f.Servers {
		versions[s.Master] = s.Version
	}
	record, err := upgrade.New(p.From, p.To, Order(f.Report))
	if err != nil {
		p.Ready = false // even if the finding about this is ignored
		return p
	}
	for i := range record.Masters {
		if m := &record.Masters[i]; versions[m.Name] == p.To {
			m.APIServer = p.To // a user changed it, or an interrupted upgrade
		}
	}
	if f.finalizesFirst() {
		first, err := upgrade.NewFinal(f.emulated(), p.From, Order(f.Report))
		if err != nil {
			p.Ready = false
			return p
		}
		p.First = &first
	}
	emulates, _ := f.emulates()
	record.Emulate(emulates)
	_, p.Emulates = record.Setup(p.To)
	p.setRecord(record)
	return p
}

// runChecks runs the checks, and sets their results.
func (p *Plan) runChecks(f *Facts, checks []check, ignore []string) {
	var found []finding.Finding
	p.Passed = []string{}
	for _, c := range checks {
		v := verdict{Check: c.name}
		c.judge(f, &v)
		found = append(found, v.Findings...)
		if len(v.Findings) == 0 {
			p.Passed = append(p.Passed, c.name)
		}
	}
	p.Findings = finding.NewList(found, ignore)
	p.Ready = p.Findings.Count(Error) == 0
}

// setRecord sets the record and its steps.
func (p *Plan) setRecord(record upgrade.Record) {
	p.Record = &record
	for _, s := range record.Steps() {
		step := Step{s.Master, s.Part, partTime[s.Part].Seconds()}
		p.Steps = append(p.Steps, step)
		p.Seconds += step.Seconds
	}
}

// CheckIgnore returns an error if there is no check with one of the names.
func CheckIgnore(ignore []string) error { return finding.CheckIgnore(ignore, named(checks)) }

// Order returns the masters in the order in which they change. The least important ones are first,
// so that the canary, if possible, neither is etcd's leader nor runs a singleton. Spares are last,
// because they run nothing that could test the new version.
func Order(r *status.Report) []string {
	weight := map[string]int{}
	for _, s := range r.Singletons {
		weight[s.Holder]++
	}
	weight[r.Etcd.Leader] += 2
	var names []string
	for _, m := range r.Masters {
		names = append(names, m.Name)
		if r.IsSpare(m.Name) {
			weight[m.Name] = 3 + len(r.Singletons)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return weight[a] - weight[b] })
	return names
}

// Err returns nil if the upgrade can begin, or else an error with the exit code
// exitcode.Unhealthy. It does not repeat the findings, so print the plan as well.
func (p *Plan) Err() error {
	if p.Ready {
		return nil
	}
	err := exitcode.Errorf(exitcode.Unhealthy, "%s should not be upgraded now", p.Cluster)
	if p.Record == nil && !p.Final {
		return err.WithHint("follow the advice above; --ignore cannot make a step from %s to %s possible", orUnknown(p.From), orUnknown(p.To))
	}
	return err.WithHint("follow the advice above, or insist with --ignore %s", strings.Join(p.Findings.Errors(), ","))
}

// describe says for people what a step does.
func describe(s Step, to string) string {
	switch s.Part {
	case upgrade.Hactl:
		return "restarts etcd, the balancer and the agent, each when the others can spare it"
	case upgrade.Programs:
		return "gets the binaries of " + to + ", and checks that they accept its flags"
	case upgrade.APIServer:
		return "restarts kube-apiserver"
	default:
		return "restarts kube-controller-manager and kube-scheduler"
	}
}

// Table writes the plan for people.
func (p *Plan) Table(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s %s to %s\n", plain.Text(p.Cluster), upgrade.Record{Program: p.Program}.Of(), orUnknown(p.From), orUnknown(p.To))
	b.WriteString(p.Findings.String())
	if len(p.Passed) > 0 {
		fmt.Fprintf(&b, "\npassed   %s\n", strings.Join(p.Passed, ", "))
	}
	if len(p.Steps) == 0 && p.Record != nil {
		fmt.Fprintf(&b, "\nNothing to do: all masters run %s.\n", p.To)
	}
	if len(p.Steps) > 0 {
		fmt.Fprintf(&b, "\nIn this order, about %v in all:\n", (time.Duration(p.Seconds) * time.Second).Round(time.Minute/2))
	}
	for i, s := range p.Steps {
		fmt.Fprintf(&b, "%3d  %s %s\n", i+1, plain.Text(s.Master), describe(s, p.To))
	}
	if p.Emulates != "" {
		fmt.Fprintf(&b, "\nThe masters then emulate %s, and can be rolled back, until hactl upgrade finalize.\n", plain.Text(p.Emulates))
	}
	if p.Emulates == "" && p.Program == "" && !p.Final && len(p.Steps) > 0 && upgrade.Minor(p.To) > upgrade.Minor(p.From) && !p.Findings.Has(CheckEmulation) {
		b.WriteString("\nThis takes one step, without a safe rollback. --steps 2 keeps one, until hactl upgrade finalize.\n")
	}
	if p.Final && len(p.Steps) > 0 {
		fmt.Fprintf(&b, "\nThe masters then no longer emulate %s, and a rollback is not safe any more.\n", plain.Text(p.From))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func orUnknown(version string) string { return plain.Text(cmp.Or(version, "(not known)")) }
