//go:build faults || lab

package lease

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/test/history/terms"
	"github.com/hactl/hactl/test/must"
)

// lateAtSink lists arrivals with an older token after a newer one.
func lateAtSink(in []arrival) []string {
	var out []string
	newest := int64(0)
	for _, a := range slices.SortedStableFunc(slices.Values(in), func(a, b arrival) int { return cmp.Compare(a.at, b.at) }) {
		if a.token < newest {
			out = append(out, fmt.Sprintf("token %d arrived at %v, after token %d", a.token, a.at, newest))
		}
		newest = max(newest, a.token)
	}
	return out
}

// judge fails the test if two terms overlap or bytes of an old term arrive late. If only the sink
// counts, overlaps in the logs are allowed, and judge returns their number.
func judge(t *testing.T, all []terms.Term, in []arrival, onlySink bool) (forgiven int) {
	t.Helper()
	if late := lateAtSink(in); len(late) > 0 {
		t.Errorf("%d late bytes at the sink, first: %s", len(late), late[0])
	}
	if len(in) == 0 {
		t.Error("nothing arrived at the sink: the gate is shut for all")
	}
	over := terms.Overlaps(all)
	if onlySink {
		t.Logf("beside the sink: %d overlaps %v", len(over), over)
		return len(over)
	}
	for _, o := range over {
		t.Error(o)
	}
	return 0
}

// table has a row for each fault. It is also written to the file HACTL_FAULT_TABLE, if that is set.
type table struct{ out io.Writer }

func newTable(t *testing.T) *table {
	t.Helper()
	name := os.Getenv("HACTL_FAULT_TABLE")
	if name == "" {
		return &table{out: io.Discard}
	}
	f := must.Get(os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644))(t)
	t.Cleanup(func() { _ = f.Close() })
	return &table{out: f}
}

func (tb *table) row(fault string) *row { return &row{out: tb.out, fault: fault} }

// row is one fault with all its repetitions.
type row struct {
	out      io.Writer
	fault    string
	gaps     []time.Duration
	terms    int
	forgiven int
}

func (r *row) add(gap time.Duration, terms, forgiven int) {
	r.gaps = append(r.gaps, gap)
	r.terms += terms
	r.forgiven += forgiven
}

// done prints the row.
func (r *row) done(t *testing.T) {
	if len(r.gaps) == 0 {
		return
	}
	slices.Sort(r.gaps)
	at := func(q float64) time.Duration {
		return r.gaps[int(q*float64(len(r.gaps)-1)+0.5)].Round(time.Millisecond)
	}
	verdict := "never two, tokens only grew, nobody stuck"
	if t.Failed() {
		verdict = "FAILED"
	}
	line := fmt.Sprintf("| %s | %d | %s | %v | %v | %v | %d | %d |\n",
		r.fault, len(r.gaps), verdict, at(0.5), at(0.99), at(1), r.terms, r.forgiven)
	t.Log(line)
	if _, err := io.WriteString(r.out, line); err != nil {
		t.Error(err)
	}
}

// The checks themselves must be able to fail.
func TestJudge(t *testing.T) {
	if l := lateAtSink([]arrival{{1, 1}, {2, 2}, {1, 3}, {2, 4}}); len(l) != 1 {
		t.Errorf("late %v, want one", l)
	}
	if l := lateAtSink([]arrival{{1, 1}, {1, 2}, {2, 3}}); len(l) != 0 {
		t.Errorf("late %v, want none", l)
	}
}
