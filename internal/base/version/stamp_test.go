package version

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// The linker silently ignores -X for a variable that does not exist. So every -X for this module, in
// any file that builds, must name the variable commit of this package.
func TestEveryBuildStampsTheCommit(t *testing.T) {
	t.Logf("linked with commit %q", commit) // does not compile if the variable is renamed
	want := reflect.TypeFor[Info]().PkgPath() + ".commit"
	stamp := regexp.MustCompile(`-X[ =]['"]?(` + regexp.QuoteMeta(module) + `\S*?)=`)

	root := "."
	for range strings.Count(strings.TrimPrefix(reflect.TypeFor[Info]().PkgPath(), module), "/") {
		root = filepath.Join(root, "..")
	}
	tree := os.DirFS(root)
	var stamping []string
	err := fs.WalkDir(tree, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if slices.Contains([]string{".git", "bin", "dist"}, path) && d.IsDir() {
			return fs.SkipDir
		}
		if !d.Type().IsRegular() || !slices.Contains([]string{"", ".go", ".sh", ".yml", ".yaml", ".md"}, filepath.Ext(path)) {
			return nil
		}
		text, err := fs.ReadFile(tree, path)
		for _, m := range stamp.FindAllSubmatch(text, -1) {
			if stamping = append(stamping, path); string(m[1]) != want {
				t.Errorf("%s sets %s, want %s", path, m[1], want)
			}
		}
		return err
	})
	must.Do(t, err)
	for _, path := range []string{"Makefile", "deploy/packages/build.go"} {
		if !slices.Contains(stamping, path) {
			t.Errorf("%s does not set %s", path, want)
		}
	}
}
