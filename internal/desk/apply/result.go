package apply

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/status"
)

// Result is what hactl apply prints as JSON: a contract, see docs/reference/json.md.
type Result struct {
	Cluster    string            `json:"cluster"`
	DryRun     bool              `json:"dryRun"`
	Changed    bool              `json:"changed"` // in a dry run: would be
	Tasks      []Outcome         `json:"tasks"`
	Settings   []plan.Change     `json:"settings"`
	Addons     []addon.Result    `json:"addons,omitempty"` // those of the user that change
	Skipped    map[string]string `json:"skipped"`
	Errors     []Failure         `json:"errors"`
	Notes      []string          `json:"notes"`
	Health     status.Verdict    `json:"health,omitempty"`
	Kubeconfig string            `json:"kubeconfig,omitempty"`
	Config     string            `json:"config,omitempty"` // cluster.yaml, from plan.AdoptPlan

	Lead string `json:"-"` // a master that runs; empty: none is known
	// MachinesDone says that only add-ons can be the cause of an error.
	MachinesDone bool `json:"-"`
	// Unready counts the workloads and addresses that the notes name as not ready.
	Unready int `json:"-"`

	machines []config.Machine
	mu       sync.Mutex
}

// Outcome is that of a task.
type Outcome struct {
	Machine string      `json:"machine"`
	Action  plan.Action `json:"action"`
	About   string      `json:"about"`
	State   string      `json:"state"` // pending, done or failed
	Seconds float64     `json:"seconds"`
}

// Failure is an error on a machine.
type Failure struct {
	Machine string `json:"machine"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
}

const pending = "pending"

func newResult(cfg Config) *Result {
	return &Result{
		machines: cfg.Cluster.Machines(), Cluster: cfg.Cluster.Name, DryRun: cfg.DryRun,
		Tasks: []Outcome{}, Settings: []plan.Change{}, Skipped: map[string]string{}, Errors: []Failure{}, Notes: []string{},
	}
}

func (r *Result) planned(p *plan.Plan) {
	for _, t := range p.Tasks() {
		r.Tasks = append(r.Tasks, Outcome{Machine: t.Machine, Action: t.Action, About: t.About, State: pending})
	}
	r.Settings = append(r.Settings, p.Changes...)
	changes := slices.ContainsFunc(r.Tasks, func(o Outcome) bool { return !o.Action.OnlyReads() })
	r.Skipped, r.Notes, r.Changed = p.Skipped, append(r.Notes, p.Notes...), r.DryRun && changes
}

func (r *Result) setHealth(lead string, report *status.Report) {
	r.Lead, r.Health = lead, ""
	if report != nil {
		r.Health = report.Verdict
	}
}

func (r *Result) note(format string, args ...any) {
	r.Notes = append(r.Notes, plain.Text(fmt.Sprintf(format, args...)))
}

// joinAddons makes one entry of the change of a chart's CRDs, which has the given index, and that of its release.
func (r *Result) joinAddons(first int) {
	if both := r.Addons[first:]; len(both) == 2 {
		both[1].Changes = slices.Concat(both[0].Changes, both[1].Changes)
		r.Addons = slices.Delete(r.Addons, first, first+1)
	}
}

// begin returns the function that records a task's end.
func (r *Result) begin(t plan.Task) (finish func(error)) {
	began := time.Now()
	return func(err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		o := &r.Tasks[slices.IndexFunc(r.Tasks, func(o Outcome) bool { return o.Machine == t.Machine && o.Action == t.Action && o.State == pending })]
		r.Changed, o.State, o.Seconds = r.Changed || !t.Action.OnlyReads(), "done", time.Since(began).Seconds()
		if err != nil {
			o.State = "failed"
		}
	}
}

// fail records the faults in err, and returns one error with a paragraph for each, and the exit code of the first.
func (r *Result) fail(err error) error {
	r.collect("", err)
	if len(r.Errors) == 0 {
		return err
	}
	text := "nothing was changed"
	if r.Changed && !r.DryRun {
		text = "not all is done; the same command continues"
	}
	var lines []string
	for _, f := range r.Errors {
		lines = append(lines, f.Machine+": "+f.Message)
		if f.Hint != "" {
			lines = append(lines, "    try: "+fromDesk(r.machines, f.Machine, f.Hint))
		}
	}
	return exitcode.Errorf(exitcode.Of(err), "%s\n%s", text, strings.Join(lines, "\n"))
}

func (r *Result) collect(machine string, err error) {
	switch e := err.(type) { //nolint:errorlint // walks the tree itself
	case nil:
	case *plan.Fault:
		r.collect(e.Machine, e.Err)
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			r.collect(machine, part)
		}
	default:
		if machine == "" {
			return
		}
		f := Failure{Machine: machine, Message: strings.TrimPrefix(err.Error(), machine+": "), Hint: exitcode.HintOf(err)}
		if !slices.Contains(r.Errors, f) {
			r.Errors = append(r.Errors, f)
		}
	}
}
