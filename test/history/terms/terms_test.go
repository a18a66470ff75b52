package terms

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

const ms = time.Millisecond

func TestOverlaps(t *testing.T) {
	one, next := Term{Token: 1, First: 0, Last: 10 * ms}, Term{Token: 2, First: 11 * ms, Last: 20 * ms}
	if o := Overlaps([]Term{one, next}); len(o) != 0 {
		t.Errorf("overlaps %v where there is none", o)
	}
	if o := Overlaps([]Term{one, {Token: 2, First: 20 * ms, Last: 30 * ms}, {Token: 3, First: 9 * ms, Last: 40 * ms}}); len(o) != 2 {
		t.Errorf("overlaps %v, want two", o)
	}
	if o := Overlaps([]Term{{Token: 1, First: 11 * ms, Last: 20 * ms}, {Token: 2, First: 0, Last: 10 * ms}}); len(o) != 1 {
		t.Errorf("the greater token came first: %v", o)
	}
	if d := LongestOverlap([]Term{one, {Token: 2, First: 4 * ms, Last: 7 * ms}, {Token: 3, First: 11 * ms, Last: 12 * ms}}); d != 3*ms {
		t.Errorf("the longest overlap is %v, want 3ms", d)
	}
}

func TestOf(t *testing.T) {
	dir := t.TempDir()
	logs := map[string]string{}
	for name, text := range map[string]string{
		"m1": "7 m1 1000000 11\n7 m1 2000000 11\n9 m1 60000000 12\n",
		"m2": "8 m2 5000000 21\n9 m2 70000000 22\n8 m1 6000000 21\n0 - 80000000 23\n8 m2 99", // the last one is being written
	} {
		logs[name] = filepath.Join(dir, name)
		must.Do(t, os.WriteFile(logs[name], []byte(text), 0o600))
	}
	all, faults := Of(logs)
	if len(all) != 4 || all[1] != (Term{7, "m1", ms, 2 * ms, 2}) {
		t.Errorf("%+v", all)
	}
	for _, want := range []string{"token 9 worked on m1 and on m2", "token 8 worked on m2 in the name of m1", "m2 worked without a term"} {
		if !strings.Contains(strings.Join(faults, "\n"), want) {
			t.Errorf("no %q in %q", want, faults)
		}
	}
	if gap := LongestGap(logs, 3*ms); gap != 54*ms {
		t.Errorf("the longest gap is %v, want 54ms", gap)
	}
}
