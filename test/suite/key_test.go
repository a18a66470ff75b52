package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestWhatAChangeDiscards(t *testing.T) {
	const head, all = "//go:build long\n\npackage p\n\n", "TestOne TestTwo TestThree"
	const a = head + "import _ \"sample/test/harness\"\n\nfunc helper() {}\nfunc TestOne() {}\nfunc TestTwo() { TestOne() }\n"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module sample\n\ngo 1.26\n", ".gitignore": "bin\n", "test/harness/h.go": "package harness\n", "test/tool/go.mod": "module tool\n",
		"test/a/a_test.go": a, "test/b/b_test.go": head + "func TestThree() {}\n",
	} {
		write(t, filepath.Join(dir, name), text)
	}
	must.Get(output(exec.Command("git", "init", dir)))(t)
	tests := must.Get(find(t.Context(), dir, "long", "", []string{"./..."}))(t)
	read := func() (map[test]string, string) {
		tree := must.Get(readTree(t.Context(), dir, "long"))(t)
		return must.Get(tree.keys(t.Context(), tests))(t), must.Get(tree.key(t.Context(), []string{"./test/a"}))(t)
	}
	before, wholeBefore := read()
	for _, c := range []struct{ script, discards string }{
		{"add README.md docs/picture.png test/a/README.md; git add .; git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -m pages", ""},
		{"add bin/hactl internal/x/x_test.go internal/x/testdata/golden bench/x/x.go test/unused/x.go", ""},
		{"add internal/x/x.go", all},
		{"add examples/cluster.yaml", all},
		{"rm examples/cluster.yaml", all},
		{"add test/tool/x/x.go", all},
		{"add test/unused/cmd/x/x.go", all},
		{"ln -s release bin/kube", all},
		{"add test/harness/data", "TestOne TestTwo"},
		{"add test/b/testdata/x.md", "TestThree"},
		{"sed -i 's/helper() {/& println()/' test/a/a_test.go", "TestOne TestTwo"},
		{"sed -i 's/TestTwo() {/& helper();/' test/a/a_test.go", "TestTwo"},
		{"sed -i 's/TestOne() {/& helper()/' test/a/a_test.go", "TestOne TestTwo"},
	} {
		cmd := exec.Command("sh", "-ec", `add() { for f; do mkdir -p "$(dirname $f)"; echo package x >$f; done; }; `+c.script)
		cmd.Dir = dir
		must.Get(output(cmd))(t)
		after, whole := read()
		var discarded []string
		for _, test := range tests {
			if after[test] != before[test] {
				discarded = append(discarded, test.name)
			}
		}
		if got := strings.Join(discarded, " "); got != c.discards || (whole != wholeBefore) != strings.Contains(got, "TestTwo") {
			t.Errorf("%s discards %q, want %q; the key of test/a was %s and is %s", c.script, got, c.discards, wholeBefore, whole)
		}
		before, wholeBefore = after, whole
	}
}
