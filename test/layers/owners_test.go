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

// owned lists what only one package of the product may spell out.
var owned = []struct {
	owner, example string
	pattern        *regexp.Regexp
}{
	{"internal/config/layout", `key := "/hactl/probe"`, regexp.MustCompile(`"/hactl/`)},
	{"internal/config/layout", `filepath.Join(l.State(), "x.json")`, regexp.MustCompile(`(State\(\)|[sS]tateDir), "[^."]`)},
	{"internal/config/layout", `l.Under("/var/lib/hactl/x.json")`, regexp.MustCompile(`\("/?var/lib/hactl/`)},
	{"internal/base/flock", `unix.Flock(fd, how)`, regexp.MustCompile(`\.Flock\(`)},
	{"internal/base/etcdclient", `clientv3.New(cfg)`, regexp.MustCompile(`clientv3\.New(FromURLs?)?\(`)},
	{"internal/base/proxy", `Proxy: http.ProxyFromEnvironment`, regexp.MustCompile(`ProxyFromEnvironment|httpproxy\.`)}, // which finds none
	{"internal/base/majority", `healthy >= voters/2+1`, regexp.MustCompile(`/ ?2 ?\+ ?1\b`)},
}

// Tests are exempt.
func TestSharedThingsHaveOneOwner(t *testing.T) {
	for _, o := range owned {
		if !o.pattern.MatchString(o.example) {
			t.Errorf("%s does not find %s", o.pattern, o.example)
		}
	}
	eachLine(t, func(path string, number int, code string) {
		for _, o := range owned {
			if filepath.Dir(path) != o.owner && o.pattern.MatchString(code) {
				t.Errorf("%s:%d: use %s: %s", path, number, o.owner, strings.TrimSpace(code))
			}
		}
	})
}

// In internal/ops and internal/desk, only the files and directories in where may do these things, for the reasons given there.
func TestCommandsShareTheirMechanisms(t *testing.T) {
	for _, rule := range []struct {
		use     string
		pattern *regexp.Regexp
		where   []string
	}{
		{"steps.Wait", regexp.MustCompile(`(if|!|&&|\|\|) ?sleep\.For\(|sleep\.Poller|time\.Sleep\(`), []string{
			"ops/steps/wait.go",
			"ops/restart/",       // the pauses are part of its lock's protocol
			"desk/remote/run.go", // a heartbeat, which waits for nothing
		}},
		{"a goal of package converge", regexp.MustCompile(`\.(Host|Manager|units)\.(Start|Restart)\(|\.Write(Shared)?Files\(`), []string{
			"ops/converge/",
			"ops/worker/",             // a node's units
			"ops/adopt/session.go",    // the bridge, which is no unit of a master
			"ops/adopt/downgrade.go",  // a member whose start may fail, during an undo
			"ops/recovery/recover.go", // the member whose data it replaces
			"ops/retire/leave.go",     // what it had stopped, if the cluster refuses
		}},
	} {
		found := map[string]bool{}
		eachLine(t, func(path string, number int, code string) {
			file := strings.TrimPrefix(path, "internal/")
			if !strings.HasPrefix(file, "ops/") && !strings.HasPrefix(file, "desk/") || !rule.pattern.MatchString(code) {
				return
			}
			if i := slices.IndexFunc(rule.where, func(prefix string) bool { return strings.HasPrefix(file, prefix) }); i >= 0 {
				found[rule.where[i]] = true
			} else {
				t.Errorf("%s:%d: use %s: %s", path, number, rule.use, strings.TrimSpace(code))
			}
		})
		if len(found) < len(rule.where) {
			t.Errorf("%s finds something only in %v of %q", rule.pattern, found, rule.where)
		}
	}
}

// eachLine calls each for the product's lines, without their comments.
func eachLine(t *testing.T, each func(path string, number int, code string)) {
	eachFile(t, func(path string, text []byte) {
		for i, line := range strings.Split(string(text), "\n") {
			code, _, _ := strings.Cut(line, "// ")
			each(path, i+1, code)
		}
	})
}

func eachFile(t *testing.T, each func(path string, text []byte)) {
	seen := 0
	repository := os.DirFS(root)
	read := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(repository, path)
		seen++
		each(path, text)
		return err
	}
	for _, dir := range []string{"cmd", "internal"} {
		must.Do(t, fs.WalkDir(repository, dir, read))
	}
	if seen < 100 {
		t.Fatalf("only %d files seen: the walk is broken", seen)
	}
}
