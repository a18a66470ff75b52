package drill

import (
	"strings"
	"testing"
	"time"
)

func TestTheReportSaysWhyRequestsFailed(t *testing.T) {
	harmed := time.Now()
	r := Report{
		Harmed: harmed, Healed: harmed.Add(15 * time.Second), Well: harmed.Add(16 * time.Second),
		Clients: []ClientResult{{Client: "reader"}, {Client: "writer", Failed: 2, Why: "reset\x1b[2J"}},
	}
	r.Judge()
	var out strings.Builder
	if err := r.Write(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"no gap", "writer: the first request that failed: reset", "16.00 s after the failure, 1.00 s after its repair"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	if strings.Contains(out.String(), "\x1b") || strings.Contains(out.String(), "reader: ") {
		t.Errorf("got %q", &out)
	}
}
