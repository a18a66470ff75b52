// Package docs holds the manual. Its tests check the links, make targets and tests that pages name, and
// the pages that code names. cmd/hactl checks the commands, internal/config the fields, and
// test/packages runs the installation.
package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

var (
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	mention  = regexp.MustCompile(`docs/(?:reference/)?[a-z0-9-]+\.md|design/decisions/[0-9]{4}`)
	heading  = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	made     = regexp.MustCompile("`(?:[A-Z_]+=\\S+ )*make ([a-z][a-z0-9-]*)")
	testName = regexp.MustCompile(`(-run '?)?\b(Test[A-Z]\w+)([*…]?)`)
	testFunc = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	dropped  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// anchors are the names that a page's headings get where it is shown.
func anchors(page string) map[string]bool {
	all := map[string]bool{}
	for _, h := range heading.FindAllStringSubmatch(page, -1) {
		all[strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-")] = true
	}
	return all
}

const root = ".."

// read returns the repository's files whose names match.
func read(t *testing.T, names string) map[string]string {
	t.Helper()
	wanted, files := regexp.MustCompile(names), map[string]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules" || d.Name() == "dist" || d.Name() == "bin") {
			return filepath.SkipDir
		}
		if d.Type().IsRegular() && wanted.MatchString(path) {
			text, err := os.ReadFile(path)
			files[path] = string(text)
			return err
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files match %s: %v", len(files), names, err)
	}
	return files
}

func TestLinksLeadSomewhere(t *testing.T) {
	pages := read(t, `\.md$`)
	makefile := must.Get(os.ReadFile(filepath.Join(root, "Makefile")))(t)
	seen := 0
	for path, text := range pages {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") || strings.HasPrefix(m[1], "mailto:") {
				continue
			}
			seen++
			file, anchor, _ := strings.Cut(m[1], "#")
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %s leads nowhere", path, m[1])
			} else if anchor != "" && !anchors(pages[target])[anchor] {
				t.Errorf("%s: %s has no such heading", path, m[1])
			}
		}
		for _, m := range made.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(string(makefile), "\n"+m[1]+":") {
				t.Errorf("%s: there is no make %s", path, m[1])
			}
		}
	}
	if seen < 100 {
		t.Errorf("only %d links were found: the pattern is wrong", seen)
	}
}

func TestNamedPagesExist(t *testing.T) {
	seen := 0
	for path, text := range read(t, `\.(md|go|ya?ml|service|socket)$|Makefile$|deploy/packages/files/`) {
		for _, name := range mention.FindAllString(text, -1) {
			seen++
			if found, err := filepath.Glob(filepath.Join(root, name+"*")); err != nil || len(found) != 1 {
				t.Errorf("%s: there is no %s", path, name)
			}
		}
	}
	if seen < 50 {
		t.Errorf("only %d pages are named: the pattern is wrong", seen)
	}
}

// A name that follows -run, or ends in * or …, stands for all tests that begin with it.
func TestNamedTestsExist(t *testing.T) {
	var declared strings.Builder
	for _, text := range read(t, `\.go$`) {
		for _, m := range testFunc.FindAllStringSubmatch(text, -1) {
			declared.WriteString(" " + m[1] + " ")
		}
	}
	seen := 0
	for path, text := range read(t, `\.md$`) {
		for _, m := range testName.FindAllStringSubmatch(text, -1) {
			seen++
			want := " " + m[2]
			if m[1]+m[3] == "" {
				want += " "
			}
			if !strings.Contains(declared.String(), want) {
				t.Errorf("%s: there is no %s", path, m[2])
			}
		}
	}
	if seen < 50 {
		t.Errorf("only %d tests are named: the pattern is wrong", seen)
	}
}
