package layers

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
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
	seen := 0
	repository := os.DirFS(root)
	check := func(path string, _ fs.DirEntry, err error) error {
		dir := filepath.Dir(path)
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(repository, path)
		if err != nil {
			return err
		}
		seen++
		for i, line := range strings.Split(string(text), "\n") {
			code, _, _ := strings.Cut(line, "// ")
			for _, o := range owned {
				if dir != o.owner && o.pattern.MatchString(code) {
					t.Errorf("%s:%d: use %s: %s", path, i+1, o.owner, strings.TrimSpace(code))
				}
			}
		}
		return nil
	}
	for _, dir := range []string{"cmd", "internal"} {
		if err := fs.WalkDir(repository, dir, check); err != nil {
			t.Fatal(err)
		}
	}
	if seen < 100 {
		t.Fatalf("only %d files seen: the walk is broken", seen)
	}
}
