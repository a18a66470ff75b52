package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

func TestLimitsAreThoseOfTheCode(t *testing.T) {
	for _, l := range limits {
		value := fmt.Sprintf(`%d ?\* ?time\.Minute`, l.time/time.Minute)
		if unit, ok := map[time.Duration]string{time.Minute: "Minute", time.Hour: "Hour"}[l.time]; ok {
			value = `time\.` + unit
		}
		text, err := os.ReadFile("../../" + l.file)
		if !regexp.MustCompile(regexp.QuoteMeta(l.name) + `[^*\d\n]*` + value).Match(text) {
			t.Errorf("%s: %s has no %s of %v: %v", l.what, l.file, l.name, l.time, err)
		}
	}
}

// saved returns results as a later run reads them.
func saved(t *testing.T, values map[size]map[string][]float64) *results {
	first := &results{file: filepath.Join(t.TempDir(), "results"), standby: "warm"}
	cold := &results{file: first.file, standby: "cold"}
	for at, named := range values {
		for name, all := range named {
			for _, v := range all {
				must.Do(t, errors.Join(first.add(at, name, v), cold.add(at, name, 99)))
			}
		}
	}
	r := must.Get(openResults(first.file, first.standby))(t)
	return r
}

var sizes = []size{sizeOf(3000), sizeOf(30_000), sizeOf(75_000)}

func TestTables(t *testing.T) {
	r := saved(t, map[size]map[string][]float64{
		sizes[0]: {restore: {1}, schedulerKilled: {0.1, 9, 0.3, 0.1}, schedulerPowerCut: {1.5}},
		sizes[1]: {restore: {100}, backupSave: {30}, defrag: {1}, schedulerKilled: {0.5}, schedulerPowerCut: {1.9}},
		sizes[2]: {restore: {1300}, backupSave: {20}},
	})
	out := sizingTable(r, sizes) + goalsTable(r, sizes) + limitsTable(r, sizes)
	for _, want := range []string{
		"| restore (s) | 1.00 | 100 | 1300 | 4300 |", // the nodes need 2.5 more such steps
		"| restore (s) | 4300 | **no** |",
		"| backup (s) | 30 | yes |",
		"| defragmentation (s) | – | – |",
		"| 3000 | 4 | 0.20 | 9.00 | 1.00 | yes |",
		"| 30000 | 1 | 0.50 | 0.50 | 0.40 | **no** |",
		"| 30000 | 1 | 1.90 | 1.90 | 2.00 | yes |",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestARunContinuesTheLast(t *testing.T) {
	r := saved(t, map[size]map[string][]float64{
		sizes[0]: {schedulerKilled: {1, 1, 1, 1}, restore: {1}},
		sizes[1]: {schedulerKilled: {1}},
		sizes[2]: {backupSave: {1}},
	})
	var got []string
	for _, task := range missing(options{sizes: sizes, repeats: 3, silences: 1, only: []string{"kill", "silence", "backup"}}, r) {
		got = append(got, fmt.Sprint(task.name, " ", task.pods))
	}
	if want := []string{"silence 3000", "kill 30000", "silence 30000", "kill 30000", "backup 75000"}; !slices.Equal(got, want) {
		t.Errorf("missing: %q, want %q", got, want)
	}
}

func TestThePagesHaveRoomForTheTables(t *testing.T) {
	for _, page := range []string{sizingPage, limitsPage} {
		text, _ := os.ReadFile("../../" + page)
		copied := filepath.Join(t.TempDir(), "page")
		err := errors.Join(os.WriteFile(copied, text, 0o600), replaceTable(copied, "old\n"), replaceTable(copied, "new\n"))
		if text, _ = os.ReadFile(copied); err != nil || !strings.Contains(string(text), tableBegins+"new\n"+tableEnds) {
			t.Errorf("%s: %v\n%s", page, err, text)
		}
	}
}
