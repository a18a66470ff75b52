//go:build !race

package macos

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir  string
	GoFiles, Imports []string
	ImportMap        map[string]string
	Standard         bool
	Error            *struct{ Err string }
}

// importer returns the packages that have been checked, by the names that one package has for them.
type importer struct {
	checked map[string]*types.Package
	names   map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	if vendored, ok := i.names[path]; ok {
		path = vendored
	}
	if p := i.checked[path]; p != nil {
		return p, nil
	}
	return nil, os.ErrNotExist
}

// TestCompiles checks the types of hactl and its dependencies as they are on macOS. That takes seconds
// and reports all packages at once, while a build for another system takes minutes. make packages
// does the build.
func TestCompiles(t *testing.T) {
	for _, arch := range []string{"arm64", "amd64"} {
		t.Run(arch, func(t *testing.T) { check(t, arch) })
	}
}

func check(t *testing.T, arch string) {
	list := exec.CommandContext(t.Context(), "go", "list", "-e", "-deps", "-json=ImportPath,Dir,GoFiles,Imports,ImportMap,Standard,Error", "../../cmd/hactl")
	list.Env, list.Stderr = append(os.Environ(), "GOOS=darwin", "GOARCH="+arch, "CGO_ENABLED=0"), t.Output()
	out := must.Get(list.Output())(t)
	positions := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for all := json.NewDecoder(bytes.NewReader(out)); all.More(); { // dependencies come first
		var p listed
		must.Do(t, all.Decode(&p))
		if p.Error != nil {
			t.Errorf("%s: %s", p.ImportPath, p.Error.Err)
			continue
		}
		if checked[p.ImportPath] != nil {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			f := must.Get(parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution))(t)
			files = append(files, f)
		}
		config := types.Config{
			Importer:         importer{checked, p.ImportMap},
			Sizes:            types.SizesFor("gc", arch),
			IgnoreFuncBodies: !mayDependOnLinux(p),
			Error:            func(err error) { t.Error(err) },
		}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, positions, files, nil) // Error has reported them all
	}
	if checked["github.com/hactl/hactl/cmd/hactl"] == nil {
		t.Error("go list does not name hactl")
	}
	if t.Failed() {
		t.Log("move what only Linux has to a _linux.go file, with a counterpart in an _other.go file")
	}
}

// mayDependOnLinux reports whether a package is ours, or a dependency that makes system calls.
func mayDependOnLinux(p listed) bool {
	return strings.HasPrefix(p.ImportPath, "github.com/hactl/hactl/") ||
		!p.Standard && (slices.Contains(p.Imports, "syscall") || slices.Contains(p.Imports, "golang.org/x/sys/unix"))
}
