package recovery

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/watchdog"
)

// repeats is the warning that goes with discarded writes: they may be all that records a run.
const repeats = "CronJobs and Jobs whose runs are only recorded in those writes may run again"

// apiPatience is how long the command waits for the API once etcd serves.
const apiPatience = time.Minute

// Options are those of the whole command, hactl recover.
type Options struct {
	Config // without Manager; see Connect
	DryRun bool
	// Table gets a table of the masters' data before the question; nil: none.
	Table   io.Writer
	Confirm steps.Confirm
	// Connect returns the Manager of the master with this layout, and what closes it. It is called once
	// the user has confirmed.
	Connect func(context.Context, layout.Layout) (Manager, func(), error)
}

// Report is what `recover -o json` prints: a contract, see docs/reference/json.md.
type Report struct {
	Masters []Master `json:"masters"`
	Finding
	DryRun    bool       `json:"dryRun,omitempty"`
	Refused   string     `json:"refused,omitempty"`
	Recovered *Recovered `json:"recovered,omitempty"`
}

// Recover shows what data each master has, asks, and recovers the cluster from this master's. It
// continues an interrupted recovery without asking. A dry run and a refusal to recover at all have a
// Report, too, even with an error; it is nil if the user declined.
func Recover(ctx context.Context, o Options) (*Report, error) {
	report := &Report{DryRun: o.DryRun}
	if !Begun(o.Layout) {
		if err := o.assess(ctx, report); err != nil || o.DryRun {
			wantsReport := o.DryRun || report.Refused != ""
			if report.Masters == nil || !wantsReport {
				report = nil
			}
			return report, err
		}
		if yes, err := o.Confirm(question(report.Finding, o.Lost)); err != nil || !yes {
			return nil, err
		}
	} else if o.DryRun {
		return nil, refused("a recovery was interrupted here, after it had chosen the data").WithHint("run the same command without --dry-run to continue it")
	}
	manager, disconnect, err := o.Connect(ctx, o.Layout)
	if err != nil {
		return nil, err
	}
	defer disconnect()
	o.Manager = manager
	done, err := Run(ctx, o.Config)
	if err != nil {
		return nil, etcdadmin.Explain(err)
	}
	report.Recovered = &done
	o.awaitAPI(ctx)
	return report, nil
}

// awaitAPI waits until the API serves the new data, so that a script's next request works. One answer is not
// enough: until a balancer has found a ready API server, it tries any, and one that is starting says "Forbidden".
// The data is recovered either way, so this is never an error.
func (o Options) awaitAPI(ctx context.Context) {
	o.Say("waiting for the API")
	self, _ := o.Cluster.MasterByName(o.Self)
	found := watchdog.HTTP(health.NewClient(nil), "http://"+cmp.Or(o.Balancer, self.BalancerMetricsAddress())+"/readyz")
	api, err := connect.API(o.Layout)
	if err == nil {
		defer api.Close()
		err = steps.Wait{Every: servesEvery, Limit: askTimeout, Patience: apiPatience}.Retry(ctx, func(ctx context.Context) error {
			return cmp.Or(api.Do(ctx, http.MethodGet, "/readyz", nil, nil), found(ctx))
		})
	}
	if err != nil {
		o.Say("the API does not serve yet; hactl status says why")
	}
}

// assess fills in and prints what the masters have. It returns an error unless this master may recover.
func (o Options) assess(ctx context.Context, report *Report) error {
	ms, f, refusal := Find(ctx, o.Config)
	if ms == nil {
		return refusal
	}
	report.Masters, report.Finding = ms, f
	if err := o.printTable(ms); err != nil {
		return err
	}
	if refusal != nil {
		report.Refused = refusal.Error()
		return refusal
	}
	o.Say("%s has the newest data. Writes after %s may be lost", f.Newest, f.LostSince.Local().Format(time.DateTime+" MST"))
	o.Say(repeats)
	if len(o.Lost) > 0 {
		o.Say("Permanently lost, as you say: %s. If they are only unreachable from here, everything written there will be lost", strings.Join(o.Lost, ", "))
		o.Say("To find out, run hactl status at their consoles")
	}
	if f.Newest != o.Self {
		return wrongMasterError(o.Config, f)
	}
	if o.DryRun {
		o.Say("dry run: nothing was changed")
	}
	return nil
}

// question asks what only the user can know: whether the masters named as lost really are.
func question(f Finding, named []string) string {
	if len(named) == 0 {
		return fmt.Sprintf("Continue with the data of %s, and without %s?", f.Newest, strings.Join(f.Lost, ", "))
	}
	return fmt.Sprintf("Are these permanently lost, and not only unreachable: %s? Continue with the data of %s?", strings.Join(named, ", "), f.Newest)
}

// MergeReport is what `recover --keep -o json` prints: a contract, see docs/reference/json.md.
type MergeReport struct {
	Masters []Master `json:"masters"`
	Choice
	DryRun bool `json:"dryRun,omitempty"`
}

// Merge makes one cluster of masters with different histories: it keeps the data of the master called
// name, and the others join it. The report is nil if the user declined.
func Merge(ctx context.Context, o Options, name string) (*MergeReport, error) {
	if len(o.Lost) > 0 {
		return nil, exitcode.Errorf(exitcode.Usage, "--keep and --lost exclude each other").WithHint("hactl status says which one applies")
	}
	if l, here := o.Locals[name]; here {
		o.Self, o.Layout = name, l
	}
	ms, err := Survey(ctx, o.Cluster, o.Layout, o.Locals)
	if err != nil {
		return nil, err
	}
	if needsBump(ms) && slices.Contains(names(ms), name) { // an earlier command was interrupted after the others had joined
		return BumpRevision(ctx, o)
	}
	choice, err := Choose(ms, name)
	if err != nil {
		return nil, err
	}
	if choice.Recover && name != o.Self {
		return nil, refused("the data of %s must be recovered where it is", name).WithHint("on %[1]s: hactl recover --keep %[1]s", name)
	}
	if err := o.printTable(ms); err != nil {
		return nil, err
	}
	report, discard := &MergeReport{ms, choice, o.DryRun}, strings.Join(choice.Discard, ", ")
	o.Say("Keep the data of %s. Discard what was written only on %s; it stays there, in etcd.replaced-*", strings.Join(choice.Keep, ", "), discard)
	o.Say(repeats)
	for _, ahead := range Ahead(ms, name) {
		o.Say("Warning: %[1]s has diverged too, and has later writes than %[2]s, which this discards. "+
			"To keep them, on %[1]s: hactl recover --keep %[1]s", ahead, name)
	}
	if len(choice.Silent) > 0 {
		o.Say("No answer from %s: run hactl status when it is back", strings.Join(choice.Silent, ", "))
	}
	o.Say("Unless the kept cluster is the later one, its revision is then bumped, for which etcd and the API servers restart")
	return o.carryOut(ctx, report, fmt.Sprintf("Discard the data of %s?", discard), func(ctx context.Context, cfg Config) error {
		return Keep(ctx, cfg, ms, choice)
	})
}

// BumpRevision asks, and calls Bump. The report is nil if the user declined.
func BumpRevision(ctx context.Context, o Options) (*MergeReport, error) {
	ms, err := Survey(ctx, o.Cluster, o.Layout, o.Locals)
	if err != nil {
		return nil, err
	}
	if err := o.printTable(ms); err != nil {
		return nil, err
	}
	j, _ := readJournal(o.Layout)
	if !oneHistory(ms) && len(j.leftBehind(ms, o.Self)) == 0 {
		return nil, refused("the masters have different histories").WithHint("hactl status says how to choose one")
	}
	_, all := split(ms, "")
	report := &MergeReport{ms, Choice{Keep: names(all), Discard: []string{}}, o.DryRun}
	o.Say("No write is lost, but the API is down while etcd and the API servers restart")
	return o.carryOut(ctx, report, "Bump etcd's revision?", Bump)
}

// carryOut calls do, unless this is a dry run, or the user answers no.
func (o Options) carryOut(ctx context.Context, report *MergeReport, question string, do func(context.Context, Config) error) (*MergeReport, error) {
	if o.DryRun {
		o.Say("dry run: nothing was changed")
		return report, nil
	}
	if yes, err := o.Confirm(question); err != nil || !yes {
		return nil, err
	}
	manager, disconnect, err := o.Connect(ctx, o.Layout)
	if err != nil {
		return nil, err
	}
	defer disconnect()
	o.Manager = manager
	if err := do(ctx, o.Config); err != nil {
		return nil, etcdadmin.Explain(err)
	}
	if self, _ := split(report.Masters, o.Self); !self.Spare { // a spare has no balancer
		o.awaitAPI(ctx)
	}
	o.Say("Next: hactl status")
	return report, nil
}

func (o Options) printTable(ms []Master) error {
	if o.Table == nil {
		return nil
	}
	number := func(n uint64) string {
		if n == 0 {
			return "-"
		}
		return strconv.FormatUint(n, 10)
	}
	rows := plain.Rows{{"MASTER", "DATA", "TERM", "INDEX", "REVISION", "LAST WRITE", "PROBLEM"}}
	for _, m := range ms {
		data, written := string(m.State), "-"
		if !m.Answers {
			data = "no answer"
		}
		if !m.Written.IsZero() {
			written = m.Written.Local().Format(time.DateTime)
		}
		rows.Add(m.Name, data, number(m.Term), number(m.Index), number(uint64(m.Revision)), written, cmp.Or(m.Why, m.Error, "-"))
	}
	return plain.Table(o.Table, rows)
}
