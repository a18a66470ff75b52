package layers

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

const module = "github.com/hactl/hactl/"

var root = filepath.Join("..", "..")

// layers are directories, each of which may import only those after it.
type layers []string

// documented reads the layers from the table in ARCHITECTURE.md, so that the page cannot be wrong.
func documented(t *testing.T) layers {
	page := must.Get(os.ReadFile(filepath.Join(root, "ARCHITECTURE.md")))(t)
	all := layers{"bench", "tools", "test", "cmd"}
	for _, row := range regexp.MustCompile(`(?m)^\| \*\*(\w+)\*\* \|`).FindAllSubmatch(page, -1) {
		all = append(all, "internal/"+string(row[1]))
	}
	return all
}

func (l layers) of(pkg string) int {
	return slices.IndexFunc(l, func(dir string) bool { return strings.HasPrefix(pkg+"/", dir+"/") })
}

// allowed says why the package from must not import the package to, or nil.
func (l layers) allowed(from, to string) error {
	for _, pkg := range []string{from, to} {
		if l.of(pkg) < 0 {
			return fmt.Errorf("%s is in no directory that ARCHITECTURE.md lists", pkg)
		}
	}
	if l.of(to) < l.of(from) {
		return fmt.Errorf("%s imports %s, which is above it", from, to)
	}
	return nil
}

// imports returns the import paths of each directory's package. Test files are left out: they
// may put a package together with those that use it.
func imports(t *testing.T) map[string][]string {
	all := map[string][]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || nestedModule(path)) {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		pkg := filepath.ToSlash(must.Get(filepath.Rel(root, filepath.Dir(path)))(t))
		paths := all[pkg]
		for _, imp := range must.Get(parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly))(t).Imports {
			if p := must.Get(strconv.Unquote(imp.Path.Value))(t); !slices.Contains(paths, p) {
				paths = append(paths, p)
			}
		}
		all[pkg] = paths
		return nil
	})
	must.Do(t, err)
	if len(all["cmd/hactl"]) < 5 {
		t.Fatalf("cmd/hactl imports only %q: the walk is broken", all["cmd/hactl"])
	}
	return all
}

func TestImportsPointDown(t *testing.T) {
	order := documented(t)
	for from, paths := range imports(t) {
		for _, p := range paths {
			if to, ours := strings.CutPrefix(p, module); ours {
				if err := order.allowed(from, to); err != nil {
					t.Error(err)
				}
			}
		}
	}
}

// All code in cmd and internal is part of a program that users run, and none of it imports what
// only tests need.
func TestHelpersOfTestsAreBelowTest(t *testing.T) {
	all, linked := imports(t), map[string]bool{}
	var link func(pkg string)
	link = func(pkg string) {
		linked[pkg] = true
		for _, p := range all[pkg] {
			if to, ours := strings.CutPrefix(p, module); ours && !linked[to] {
				link(to)
			}
			if p == "testing" || strings.HasPrefix(p, "testing/") || p == "net/http/httptest" || p == "go.uber.org/goleak" {
				t.Errorf("%s imports %s outside its tests", pkg, p)
			}
		}
	}
	link("cmd/hactl")
	link("cmd/podmaster")
	for pkg, paths := range all {
		onlyDoc := len(paths) == 0
		if strings.HasPrefix(pkg, "internal/") && !linked[pkg] && !onlyDoc {
			t.Errorf("neither hactl nor podmaster imports %s: move it below test, or remove it", pkg)
		}
	}
}

// The body of a command is a package whatever its size, so that cmd/hactl only wires it.
func TestSmallPackagesHaveSeveralCallers(t *testing.T) {
	const small = 150 // lines
	lines, callers := map[string]int{}, map[string][]string{}
	eachLine(t, func(path string, _ int, _ string) { lines[filepath.Dir(path)]++ })
	for from, paths := range imports(t) {
		for _, p := range paths {
			callers[p] = append(callers[p], from)
		}
	}
	for pkg, n := range lines {
		if by := callers[module+pkg]; n < small && len(by) == 1 && by[0] != "cmd/hactl" {
			t.Errorf("%s has %d lines, and only %s imports it: fold it into that", pkg, n, by[0])
		}
	}
}

func nestedModule(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil && filepath.Clean(dir) != root
}

func TestAllowed(t *testing.T) {
	order := documented(t)
	for _, c := range []struct {
		from, to string
		ok       bool
	}{
		{"internal/lease", "internal/base/health", true},
		{"internal/lease/etcdlock", "internal/lease", true},
		{"internal/base/health", "internal/config", false},
		{"internal/status/collect", "internal/ops/bootstrap", false},
		{"cmd/hactl", "internal/agent", true},
		{"internal/agent", "cmd/hactl", false},
		{"internal/agent", "test/hosts", false},
		{"internal/nowhere", "internal/base/health", false},
	} {
		if err := order.allowed(c.from, c.to); (err == nil) != c.ok {
			t.Errorf("%s → %s: %v, want ok=%v", c.from, c.to, err, c.ok)
		}
	}
}
