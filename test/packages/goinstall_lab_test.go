//go:build lab

package packages

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// output runs a program in dir with additional environment variables, and returns its output.
func output(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	var errs bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s%s", args, err, out, errs.String())
	}
	return strings.TrimSpace(string(out))
}

// clone returns the root of this repository.
func clone(t *testing.T) string {
	t.Helper()
	return must.Get(filepath.Abs(filepath.Join("..", "..")))(t)
}

// A program that was installed with `go install` also knows its commit or tag.
func TestGoInstall(t *testing.T) {
	root, bin := clone(t), t.TempDir()
	commit := output(t, root, nil, "git", "rev-parse", "HEAD")
	modules := output(t, root, nil, "go", "env", "GOMODCACHE")
	output(t, t.TempDir(), []string{
		// go finds hactl's commits in this clone, and all other modules in its cache.
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + root + ".insteadOf", "GIT_CONFIG_VALUE_0=https://github.com/hactl/hactl",
		"GOPROXY=file://" + modules + "/cache/download,direct", "GOSUMDB=off", "GOWORK=off",
		"GOMODCACHE=" + t.TempDir(), "GOFLAGS=-trimpath -gcflags=all=-dwarf=false -modcacherw", "GOBIN=" + bin, "CGO_ENABLED=0",
	}, "go", "install", "github.com/hactl/hactl/cmd/...@"+commit)
	var is struct{ Version, Commit string }
	must.Do(t, json.Unmarshal([]byte(output(t, bin, nil, filepath.Join(bin, "hactl"), "version", "-o", "json")), &is))
	tags := strings.Fields(output(t, root, nil, "git", "tag", "--points-at", "HEAD"))
	if !strings.HasPrefix(is.Version, "v") || len(tags) == 0 && is.Commit != commit[:12] {
		t.Errorf("hactl version: %+v, of commit %s, tags %q", is, commit, tags)
	}
	if said := output(t, bin, nil, filepath.Join(bin, "podmaster"), "--version"); !strings.HasPrefix(said, "podmaster "+is.Version+" ") {
		t.Errorf("podmaster --version: %s", said)
	}
}
