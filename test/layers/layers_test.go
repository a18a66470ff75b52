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
)

const module = "github.com/hactl/hactl/"

var root = filepath.Join("..", "..")

// layers are directories, each of which may import only those after it.
type layers []string

// documented reads the layers from the table in ARCHITECTURE.md, so that the page cannot be wrong.
func documented(t *testing.T) layers {
	page, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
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

// Test files are exempt: they may put a package together with those that use it.
func TestImportsPointDown(t *testing.T) {
	order := documented(t)
	seen := 0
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
		rel, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, imp := range f.Imports {
			p, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				return err
			}
			if to, ok := strings.CutPrefix(p, module); ok {
				seen++
				if err := order.allowed(filepath.ToSlash(rel), to); err != nil {
					t.Errorf("%s: %v", path, err)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if seen < 5 {
		t.Fatalf("only %d imports of our own seen: the walk is broken", seen)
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
