package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// tree is the working tree, from which the keys of passes are made. A key covers the source of the
// binaries instead of their bytes, because those contain the commit.
type tree struct {
	root, tag string
	files     map[string]string // path → mode and hash, also of what is not committed
	outside   []string          // what else determines the binaries
}

var (
	page       = regexp.MustCompile(`\.md$|^(docs|design)/|^\.|^bench/.*/results(/|\.jsonl)`)
	testFile   = regexp.MustCompile(`^(.*?)/(testdata/|[^/]*_test\.go$)`)
	harness    = regexp.MustCompile(`^(test|bench|tools)/[^/]+`)
	ownProgram = regexp.MustCompile(`^HACTL_\w+_BIN=.`)
)

func readTree(ctx context.Context, root, tag string) (*tree, error) {
	scratch, err := os.MkdirTemp("", "hactl-suite-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	cmd := exec.CommandContext(ctx, "sh", "-c", "git add --all && git ls-files --stage -z")
	cmd.Dir, cmd.Env = root, append(os.Environ(), "GIT_INDEX_FILE="+filepath.Join(scratch, "index"))
	list, err := output(cmd)
	if err != nil {
		return nil, err
	}
	t := &tree{root: root, tag: tag, files: map[string]string{}}
	for line := range strings.SplitSeq(strings.TrimSuffix(list, "\x00"), "\x00") {
		hash, name, _ := strings.Cut(line, "\t")
		t.files[name] = hash
	}
	kube, _ := os.Readlink(filepath.Join(root, "bin", "kube")) // it names the build or the release, if there is one
	t.outside = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return !ownProgram.MatchString(v) }), kube, runtime.Version())
	slices.Sort(t.outside)
	return t, nil
}

// inputs returns the files on which the tests in these directories depend. A file counts unless it is known not to.
func (t *tree) inputs(ctx context.Context, dirs []string) (map[string]string, error) {
	args := []string{"-deps", "-test"}
	for _, dir := range dirs {
		args = append(args, "./"+dir+"/...") // tests build the programs below them
	}
	imported, err := t.dirs(ctx, args...)
	used := map[string]bool{}
	for _, dir := range imported {
		used[harness.FindString(dir)] = true
	}
	files := maps.Clone(t.files)
	maps.DeleteFunc(files, func(name, _ string) bool {
		if m := testFile.FindStringSubmatch(name); m != nil {
			return !slices.Contains(dirs, m[1])
		}
		return page.MatchString(name) || harness.MatchString(name) && !used[harness.FindString(name)] && !t.ofProgram(name)
	})
	return files, err
}

// ofProgram reports whether a file is part of a program that any test may build without importing it.
func (t *tree) ofProgram(name string) bool {
	dir := path.Dir(name)
	return dir != "." && (path.Base(dir) == "cmd" || t.files[dir+"/go.mod"] != "" || t.ofProgram(dir))
}

// dirs returns the directories of this module's packages that go list finds with these arguments.
func (t *tree) dirs(ctx context.Context, args ...string) ([]string, error) {
	const format = `{{if and .Module .Module.Main}}.{{slice .Dir (len .Module.Dir)}}{{end}}`
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-e", "-tags", t.tag, "-f", format}, args...)...)
	cmd.Dir = t.root
	out, err := output(cmd)
	if err == nil && out == "" {
		err = fmt.Errorf("no package matches %s", args)
	}
	return strings.Fields(strings.ReplaceAll(out, "./", "")), err
}

// key returns one key for all tests of some packages.
func (t *tree) key(ctx context.Context, patterns []string) (string, error) {
	dirs, err := t.dirs(ctx, append([]string{"-find"}, patterns...)...)
	if err != nil {
		return "", err
	}
	files, err := t.inputs(ctx, dirs)
	return sum(t.outside, files), err
}

// keys returns a key for each test, which leaves out the functions of its package's other tests.
func (t *tree) keys(ctx context.Context, tests []test) (map[test]string, error) {
	keys := map[test]string{}
	for _, first := range tests {
		if keys[first] != "" {
			continue
		}
		dirs, err := t.dirs(ctx, "-find", first.pkg)
		if err != nil {
			return nil, err
		}
		files, err := t.inputs(ctx, dirs)
		if err != nil {
			return nil, err
		}
		functions, err := cutTests(t.root, files)
		if err != nil {
			return nil, err
		}
		shared := sum(t.outside, files)
		for name, text := range functions {
			keys[test{first.pkg, name}] = sum(shared, text)
		}
	}
	return keys, nil
}

// cutTests returns the text of each test function in files, and replaces the hash of each file with
// tests by the rest of its text. A test that other code names is also part of that rest.
func cutTests(root string, files map[string]string) (map[string]string, error) {
	functions, all := map[string]string{}, ""
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		tests, rest, err := split(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}
		files[name], all = rest, all+rest
		for _, f := range tests {
			functions[f.name] += f.text // build tags may choose between several
			all += f.text
		}
	}
	for name, text := range functions {
		if word := regexp.MustCompile(name + `\b`); len(word.FindAllString(all, 2)) > 1 {
			files[name] = text
		}
	}
	return functions, nil
}

// sum returns a short hash. fmt prints maps in the order of their keys.
func sum(values ...any) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", values)))
}
