package faults

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/test/must"
)

// homes has the packages for the abbreviations in front of the tests' names.
var homes = map[string]string{
	"*packages*": "../packages", "*packaging*": "../../deploy/packages",
	"*lease*": "lease", "*hosts*": "lease", "*balancer*": "lb", "*units*": "lbsystemd", "*backups*": "backups", "*address*": "vip", "*gray*": "gray",
	"*masters*": "../masters", "*whole*": "../whole", "*dev*": "../e2e", "*pairs*": "random", "*histories*": "../../internal/drill/history", "*terms*": "../history/terms",
}

// source returns the content of all files of a package.
func source(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(files) == 0 {
		t.Errorf("%s: no package (%v)", dir, err)
	}
	more, err := filepath.Glob(filepath.Join(dir, "testdata", "*.txt")) // a story's name is that of its file
	must.Do(t, err)
	var all strings.Builder
	for _, f := range append(files, more...) {
		text := must.Get(os.ReadFile(f))(t)
		all.WriteString(filepath.Base(f) + "\n")
		all.Write(text)
	}
	return all.String()
}

// README.md must list every fault, and every test in it must exist.
func TestThePageIsTrue(t *testing.T) {
	text := must.Get(os.ReadFile("README.md"))(t)
	_, page, _ := strings.Cut(string(text), "\n## ") // before that, the page explains the abbreviations
	named := 0
	next := 1
	for row := range strings.Lines(page) {
		cells := strings.Split(row, " | ")
		for n := range strings.SplitSeq(strings.TrimPrefix(cells[0], "| "), ", ") {
			if got, err := strconv.Atoi(n); err == nil {
				if got != next {
					t.Errorf("after fault %d comes %d", next-1, got)
				}
				next = got + 1
			}
		}
		home := ""
		for _, w := range regexp.MustCompile("\\*[a-z]+\\*|`[^`]+`").FindAllString(row, -1) {
			if homes[w] != "" {
				home = homes[w]
				continue
			}
			w = strings.Trim(w, "`")
			dir, name, unit := strings.Cut(w, ".")
			if !unit || !strings.HasPrefix(name, "Test") && !strings.HasPrefix(name, "Fuzz") {
				dir, name = home, w
			} else if !strings.HasPrefix(dir, "cmd/") {
				dir = "../../internal/" + dir
			} else {
				dir = "../../" + dir
			}
			function, part, _ := strings.Cut(name, "/")
			switch {
			case strings.HasPrefix(function, "Test") || strings.HasPrefix(function, "Fuzz"):
				if dir == "" { // "the same" refers to the row above
					t.Errorf("%s: in which package?", w)
					continue
				}
				text := source(t, dir)
				if !strings.Contains(text, "func "+function+"(") {
					t.Errorf("there is no %s in %s", function, dir)
				}
				for p := range strings.SplitSeq(part, "/") {
					if !strings.Contains(text, strings.ReplaceAll(p, "_", " ")) {
						t.Errorf("%s in %s has no part %q", function, dir, p)
					}
				}
			case dir == "random":
				drills := func(f drill.Fault) bool { return f.Name == w }
				if !strings.Contains(source(t, dir), strconv.Quote(w)) && !slices.ContainsFunc(drill.Faults(), drills) {
					t.Errorf("no pair has the fault %q", w)
				}
			default:
				continue
			}
			named++
		}
	}
	if next < 66 || named < 150 {
		t.Errorf("%d faults, %d tests", next-1, named)
	}
}
