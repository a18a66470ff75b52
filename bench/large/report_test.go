package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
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

func TestReport(t *testing.T) {
	var out strings.Builder
	report(&out, []*result{
		{size{800, 30_000}, map[string]float64{restore: 100, backupSave: 30, defrag: 1}},
		{size{2000, 75_000}, map[string]float64{restore: 300, backupSave: 20}},
	})
	for _, want := range []string{
		"| restore (s) | 100 | 300 | 800 |", // the nodes need 2.5 more such steps
		"| hactl restore | 600 | restore (s) | 800 | **no** |",
		"| backup (s) | 30 | yes |",
		"members (s) | – | not measured |",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
