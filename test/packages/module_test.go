package packages

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/zip"

	"github.com/hactl/hactl/test/must"
)

// tracked is the path of a file in this repository.
type tracked string

func (f tracked) onDisk() string               { return filepath.Join("..", "..", string(f)) }
func (f tracked) Path() string                 { return string(f) }
func (f tracked) Lstat() (os.FileInfo, error)  { return os.Lstat(f.onDisk()) }
func (f tracked) Open() (io.ReadCloser, error) { return os.Open(f.onDisk()) }

// For `go install github.com/hactl/hactl/cmd/hactl@VERSION`, go first makes a module from the
// commit. It fails if a single file's name is not allowed in modules, or if go.mod has directives
// that are only valid in a main module. (TestGoInstall does the whole installation.)
func TestTheTreeIsAModule(t *testing.T) {
	names := must.Get(exec.CommandContext(t.Context(), "git", "-C", filepath.Join("..", ".."), "ls-files", "-z").Output())(t)
	var all []zip.File
	for name := range strings.SplitSeq(strings.TrimRight(string(names), "\x00"), "\x00") {
		if _, err := tracked(name).Lstat(); err == nil { // ignore files that are about to be removed
			all = append(all, tracked(name))
		}
	}
	checked, err := zip.CheckFiles(all)
	if err != nil {
		t.Error(err)
	}
	if len(checked.Valid) < 100 {
		t.Errorf("only %d files seen", len(checked.Valid))
	}

	text := must.Get(os.ReadFile(tracked("go.mod").onDisk()))(t)
	mod := must.Get(modfile.Parse("go.mod", text, nil))(t)
	if len(mod.Replace)+len(mod.Exclude) > 0 {
		t.Error("go.mod has replace or exclude lines, with which go install refuses")
	}
}
