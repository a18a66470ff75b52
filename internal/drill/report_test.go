package drill

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

func TestTheReportSaysWhyRequestsFailed(t *testing.T) {
	harmed := time.Now()
	r := Report{
		Harmed: harmed, Healed: harmed.Add(15 * time.Second), Well: harmed.Add(16 * time.Second),
		Clients: []ClientResult{{Client: "reader"}, {Client: "writer", Failed: 2, Why: "reset\x1b[2J"}},
	}
	r.Judge()
	var out strings.Builder
	must.Do(t, r.Write(&out))
	must.Contain(t, out.String(), "no gap", "writer: the first request that failed: reset", "16.00 s after the failure, 1.00 s after its repair")
	if strings.Contains(out.String(), "\x1b") || strings.Contains(out.String(), "reader: ") {
		t.Errorf("got %q", &out)
	}
}

func TestReport(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	r := Report{
		Cluster: "prod", Drill: "kill-apiserver", Master: "m2", By: `<script>alert("ada")</script>`, Began: at, Harmed: at.Add(time.Second), Healed: at.Add(3 * time.Second),
		Well: at.Add(4 * time.Second), MaxGap: 2,
		Clients: []ClientResult{{Client: "writer", Gap: 1.5, Good: []time.Time{at, at.Add(beat), at.Add(2 * time.Second)}, every: beat}},
		Events:  []event.Event{{Time: at.Add(1500 * time.Millisecond), Master: "m2", Unit: "kube-apiserver", Action: "ended"}},
	}
	if r.Judge(); !r.Passed {
		t.Error("1.5 s are more than 2")
	}
	var page bytes.Buffer
	must.Do(t, HTML(&page, &r))
	must.Contain(t, page.String(), "0.50 s", "ended kube-apiserver", "passed: no client", `x="500"`)
	if strings.Contains(page.String(), "<script>") {
		t.Error("a name is not escaped")
	}
	page.Reset()
	if err := HTML(&page, &r, &r); err != nil || !strings.Contains(page.String(), "<title>2 drills, prod</title>") || strings.Count(page.String(), "ended kube-apiserver") != 2 {
		t.Errorf("of two drills: %v\n%s", err, &page)
	}
	r.MaxGap = 1
	if r.Judge(); r.Passed || !strings.Contains(r.Verdict(), "1.00 s") {
		t.Error("1.5 s are less than 1")
	}
	if r.MaxGap, r.Well = 0, (time.Time{}); true {
		if r.Judge(); r.Passed {
			t.Error("a cluster that is not healthy again passes")
		}
	}
	ledger := filepath.Join(t.TempDir(), "drills.json")
	for range kept + 2 {
		must.Do(t, AppendToLedger(ledger, r))
	}
	if all, err := ReadLedger(ledger); err != nil || len(all) != kept || all[0].Drill != r.Drill {
		t.Errorf("%d are kept, %v", len(all), err)
	}
}

func TestTheReportSaysWhatBecameOfNodes(t *testing.T) {
	r := Report{Harmed: time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)}
	for i, what := range []string{"node/m2 traffic", "node/m2 warn", "kube-apiserver back", "node/m2 back"} {
		unit, action, _ := strings.Cut(what, " ")
		r.Events = append(r.Events, event.Event{Time: r.Harmed.Add(time.Duration(i+2) * time.Second), Unit: unit, Action: action})
	}
	var out strings.Builder
	const want = "\n\nafter 2.00 s: node m2 is silent, and out of Services\nafter 5.00 s: node m2 is back\n"
	if err := r.Write(&out); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v:\n%s", err, &out)
	}
}
