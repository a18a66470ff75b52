package status

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/test/must"
)

// watch runs a Watch with the given reports, and stops it after the last one.
func watch(t *testing.T, output string, reports ...*Report) string {
	t.Helper()
	var out bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	n := 0
	next := func(context.Context) *Report {
		if n == len(reports) {
			cancel()
			return &Report{}
		}
		n++
		Judge(reports[n-1])
		return reports[n-1]
	}
	must.Do(t, (Watch{Format: output}).Run(ctx, &out, next))
	return out.String()
}

func TestWatchPrintsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := func(s int, leader string) *Report {
			return &Report{Cluster: "prod", Time: time.Date(2026, 11, 22, 15, 0, s, 0, time.UTC), Etcd: Etcd{Leader: leader}}
		}
		stream := []*Report{at(0, "m1"), at(1, "m1"), at(2, "m1"), at(3, "m2"), at(4, "m2"), at(5, "m1")}

		began := time.Now()
		table := watch(t, FormatTable, stream...)
		if took := time.Since(began); took != 6*time.Second {
			t.Errorf("six reports and their pauses took %v", took) // the clock of the synctest bubble
		}
		for _, when := range []string{"15:00:00", "15:00:03", "15:00:05"} {
			if strings.Count(table, when) != 1 {
				t.Errorf("the report of %s is not there once:\n%s", when, table)
			}
		}
		if n := strings.Count(table, "prod is"); n != 3 {
			t.Errorf("%d reports, want 3:\n%s", n, table)
		}

		lines := strings.Split(strings.TrimSpace(watch(t, FormatJSON, stream...)), "\n")
		if len(lines) != 3 {
			t.Fatalf("%d lines of JSON, want 3", len(lines))
		}
		for _, line := range lines {
			var r Report
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Errorf("%v in %s", err, line)
			}
		}
		if docs := strings.Count("\n"+watch(t, FormatYAML, stream...), "\n---\n"); docs != 3 {
			t.Errorf("%d documents of YAML, want 3", docs)
		}
	})
}

func TestWatchEndsWhenItCannotWrite(t *testing.T) {
	closed, err := os.Create(filepath.Join(t.TempDir(), "x"))
	must.Do(t, err)
	_ = closed.Close()
	err = Watch{Format: FormatYAML}.Run(t.Context(), closed, func(context.Context) *Report { return &Report{} })
	if !errors.Is(err, os.ErrClosed) {
		t.Errorf("%v", err)
	}
}
