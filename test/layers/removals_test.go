package layers

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

var (
	goRemoval    = regexp.MustCompile(`\bos\.RemoveAll\b(?:\((\w+\.)?(\w+)\))?`)
	shellRemoval = regexp.MustCompile(`\brm"?,?(?: "?-[-\w]+"?,?)* "?(?:-[a-zA-Z]*[rR][a-zA-Z]*|--recursive)\b[^;'\n]*`)
)

// reviewed are the recursive removals by a shell, with the reason why each is safe.
var reviewed = []string{
	`internal/desk/apply/scripts/lock.sh: rm -rf $scratch`,                                // it is in /run, and lasts only as long as the lock
	`internal/desk/apply/scripts/take_over.sh: rm -rf $scratch`,                           // the same
	`internal/desk/apply/scripts/workspace.sh: rm -rf "$dir"`,                             // from mktemp
	`internal/desk/relay/job.go: rm -rf "$d"`,                                             // from mktemp
	`internal/desk/relay/files.go: rm", "-rf", "--", dir)`,                                // from mktemp
	`internal/addons/builtin/manifests/storage.yaml: rm -rf "$VOL_DIR"`,                   // upstream's script for a volume whose claim was deleted
	`deploy/packages/install.sh: rm -rf "$trial"`,                                         // from mktemp
	`deploy/packages/files/hactl.postrm: rm -r /var/lib/hactl /etc/hactl /etc/kubernetes`, // only printed
}

// uncheckedRemovals lists the recursive removals in a file, except those of a directory that os.MkdirTemp has
// returned: earlier in the same function or, for a field, in the same file.
func uncheckedRemovals(path, text string) (found []string) {
	for _, m := range goRemoval.FindAllStringSubmatchIndex(text, -1) {
		if strings.Contains(text[strings.LastIndex(text[:m[0]], "\n")+1:m[0]], "// ") {
			continue
		}
		scope := text
		if m[2] < 0 {
			scope = text[max(0, strings.LastIndex(text[:m[0]], "\nfunc ")):m[0]]
		}
		if m[4] < 0 || !regexp.MustCompile(`\b`+text[m[4]:m[5]]+`, err :?= os\.MkdirTemp\(`).MatchString(scope) {
			found = append(found, path+": "+text[m[0]:m[1]])
		}
	}
	for _, command := range shellRemoval.FindAllString(text, -1) {
		if !slices.Contains(reviewed, path+": "+command) {
			found = append(found, path+": "+command)
		}
	}
	return found
}

// os.RemoveAll and rm -r enter whatever is mounted below their argument, and take the files of others, too.
func TestNothingIsRemovedUnchecked(t *testing.T) {
	const fresh = "\nfunc f() {\n\tdir, err := os.MkdirTemp(a, b)\n\tdefer os.RemoveAll(dir)\n}"
	for text, want := range map[string]int{
		fresh: 0, "rm -f $state/x": 0, fresh + "\nfunc g(dir string) { os.RemoveAll(dir) }": 1, "os.RemoveAll(l.State())": 1,
		"remove := os.RemoveAll": 1, "rm -rf $state": 1, "rm -f -R x": 1, "rm --recursive x": 1, `run("rm", "-fr", dir)`: 1,
	} {
		if got := uncheckedRemovals("example", text); len(got) != want {
			t.Errorf("%q: found %q, want %d", text, got, want)
		}
	}
	repository := os.DirFS(root)
	check := func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && entry.Name() == "testdata" {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() || strings.HasSuffix(path, "_test.go") || filepath.Ext(path) == ".md" {
			return err
		}
		text, err := fs.ReadFile(repository, path)
		for _, removal := range uncheckedRemovals(path, string(text)) {
			t.Errorf("%s: use internal/base/mounts, or remove files by name", removal)
		}
		return err
	}
	for _, dir := range []string{"cmd", "internal", "deploy/packages/files", "deploy/packages/install.sh"} {
		must.Do(t, fs.WalkDir(repository, dir, check))
	}
}
