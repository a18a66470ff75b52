package drill

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

//go:embed report.html
var reportPage string

// Report is the result of a drill, as `hactl drill run -o json` prints it.
type Report struct {
	Cluster string         `json:"cluster"`
	Drill   string         `json:"drill"`
	What    string         `json:"what"`
	Master  string         `json:"master"` // on which the failure was caused
	By      string         `json:"by"`
	Reason  string         `json:"reason,omitempty"`
	Began   time.Time      `json:"began"` // when the clients began
	Harmed  time.Time      `json:"harmed"`
	Healed  time.Time      `json:"healed"`
	Well    time.Time      `json:"well,omitzero"` // when the cluster was healthy again; zero: it was not
	MaxGap  float64        `json:"maxGapSeconds,omitempty"`
	Passed  bool           `json:"passed"`
	Error   string         `json:"error,omitempty"` // why the drill did not go as planned
	Clients []ClientResult `json:"clients"`
	Writes  Writes         `json:"writes,omitzero"`
	Events  []event.Event  `json:"events"` // since the failure

	ended time.Time // when the clients ended
}

// Sound reports whether the drill went as planned, the cluster was healthy again, and no acknowledged write is
// lost. Only then may another failure follow.
func (r *Report) Sound() bool { return r.Error == "" && !r.Well.IsZero() && r.Writes.Wrong == "" }

// Judge sets Passed: the result is sound, and no client waited longer than MaxGap, if that is set.
func (r *Report) Judge() {
	for _, e := range r.Events { // an agent causes some failures only after it has answered
		if r.Error == "" && e.Source == eventSource && e.Reason == r.Drill && e.Action != healAction && e.Result != resultOK {
			r.Error = fmt.Sprintf("%s could not cause the failure: %s", e.Master, e.Result)
		}
	}
	r.Passed = r.Sound()
	for _, c := range r.Clients {
		if r.MaxGap != 0 && c.Gap > r.MaxGap {
			r.Passed = false
		}
	}
}

// Write prints the report for a terminal.
func (r *Report) Write(w io.Writer) error {
	rows := plain.Rows{{"CLIENT", "LONGEST GAP", "SPENT ON", "REQUESTS", "FAILED", ""}}
	for _, c := range r.Clients {
		rows.Add(c.Client, seconds(c.Gap), cmp.Or(c.Split.String(), "no gap"), c.Sent, c.Failed, c.What)
	}
	if err := plain.Table(w, rows); err != nil {
		return err
	}
	var failures strings.Builder
	for _, c := range r.Clients {
		if c.Why != "" {
			fmt.Fprintf(&failures, "%s: the first request that failed: %s\n", c.Client, plain.Text(c.Why))
		}
	}
	for _, e := range r.Events {
		node, ofNode := strings.CutPrefix(e.Unit, "node/")
		if words := cmp.Or(status.DescribeStage(e.Action), map[string]string{"back": "back"}[e.Action]); ofNode && words != "" {
			fmt.Fprintf(&failures, "after %s: node %s is %s\n", seconds(e.Time.Sub(r.Harmed).Seconds()), plain.Text(node), words)
		}
	}
	_, err := fmt.Fprintf(w, "\n%s%s\n%s\n", &failures, r.Writes, r.Verdict())
	return err
}

// Verdict is the result in a sentence.
func (r *Report) Verdict() string {
	switch {
	case r.Error != "":
		return "failed: " + r.Error
	case r.Well.IsZero():
		return "failed: the cluster did not become healthy again"
	case r.Writes.Wrong != "":
		return "failed: writes are lost, or responses contradict each other"
	case !r.Passed:
		return "failed: a client waited longer than " + seconds(r.MaxGap)
	case r.MaxGap > 0:
		return "passed: no client waited longer than " + seconds(r.MaxGap)
	default:
		return fmt.Sprintf("healthy again %s after the failure, %s after its repair",
			seconds(r.Well.Sub(r.Harmed).Seconds()), seconds(r.Well.Sub(r.Healed).Seconds()))
	}
}

func (w Writes) String() string {
	if w.Wrong != "" {
		return fmt.Sprintf("of %d acknowledged writes: %s", w.Acknowledged, w.Wrong)
	}
	return fmt.Sprintf("%d writes were acknowledged, and none is lost", w.Acknowledged)
}

func seconds(s float64) string { return fmt.Sprintf("%.2f s", s) }

var reportTemplate = template.Must(template.New("report").Funcs(template.FuncMap{"seconds": seconds}).Parse(reportPage))

// strip is one client's line in the picture.
type strip struct {
	ClientResult
	Good []span // in which it was served
}

// span is a part of the picture, which is 1000 wide.
type span struct{ At, Width float64 }

// served merges successes that soon follow each other.
func served(good []time.Time, soon time.Duration, place func(time.Time) float64) []span {
	var spans []span
	for i, t := range good {
		if i > 0 && t.Sub(good[i-1]) <= soon {
			last := &spans[len(spans)-1]
			last.Width = max(1, place(t)-last.At)
			continue
		}
		spans = append(spans, span{place(t), 1})
	}
	return spans
}

// HTML writes the reports of drills as one page that needs no other file.
func HTML(w io.Writer, reports ...*Report) error {
	views := make([]view, len(reports))
	for i, r := range reports {
		views[i] = r.view()
	}
	return reportTemplate.Execute(w, views)
}

// KeepUnlessReport keeps a copy of a file that a report is about to replace, unless that is a report, too.
func KeepUnlessReport(file string, notes io.Writer) error {
	if fi, err := os.Stat(file); err != nil || !fi.Mode().IsRegular() || fi.Size() == 0 {
		return nil //nolint:nilerr // there is nothing to lose, and writing reports its own errors
	}
	old, err := os.ReadFile(file)
	if head, _, _ := strings.Cut(reportPage, "{{"); err != nil || bytes.HasPrefix(old, []byte(head)) {
		return err
	}
	kept, err := atomicfile.KeepIfOther(file, nil)
	if err == nil {
		fmt.Fprintf(notes, "%s is not a drill's report, so a copy is kept as %s\n", plain.Line(file), plain.Line(kept))
	}
	return err
}

// view is what the page shows of one drill.
type view struct {
	*Report
	Longest       ClientResult
	Strips        []strip
	Harm, Healing float64
	Events        []timedEvent
}

func (r *Report) view() view {
	end := r.Healed
	if r.Well.After(end) {
		end = r.Well
	}
	for _, c := range r.Clients {
		if n := len(c.Good); n > 0 && c.Good[n-1].After(end) {
			end = c.Good[n-1]
		}
	}
	all := max(time.Second, end.Sub(r.Began))
	place := func(t time.Time) float64 { return min(1000, max(0, 1000*float64(t.Sub(r.Began))/float64(all))) }
	v := view{Report: r, Longest: r.Worst(), Harm: place(r.Harmed), Healing: place(r.Healed)}
	for _, c := range r.Clients {
		v.Strips = append(v.Strips, strip{c, served(c.Good, 3*c.every, place)})
	}
	for _, e := range r.Events {
		v.Events = append(v.Events, timedEvent{e, seconds(e.Time.Sub(r.Harmed).Seconds())})
	}
	return v
}

// timedEvent is an event with its time since the failure.
type timedEvent struct {
	event.Event
	After string
}

// kept is how many results a ledger keeps: the latest ones.
const kept = 100

// AppendToLedger adds a result to the ledger at path, without its events.
func AppendToLedger(path string, r Report) error {
	all, err := ReadLedger(path)
	if err != nil {
		return err
	}
	r.Events = nil
	all = append(all, &r)
	return jsonfile.Compact.Write(path, all[max(0, len(all)-kept):])
}

// ReadLedger returns the results in the ledger at path, the oldest first.
func ReadLedger(path string) ([]*Report, error) {
	all, err := jsonfile.Read[[]*Report](path)
	if errors.Is(err, fs.ErrNotExist) {
		return []*Report{}, nil
	}
	return all, err
}
