//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/devcluster"
	"github.com/hactl/hactl/test/must"
)

// cluster adds assertions to a dev cluster. Tests control it only with the commands that users have.
type cluster struct {
	*devcluster.Cluster
	kubectl string
}

// repo returns the repository's root.
func repo(tb testing.TB) string {
	tb.Helper()
	return must.Get(filepath.Abs(filepath.Join("..", "..")))(tb)
}

// tempFile writes a file that is removed after the test, and returns its path.
func tempFile(tb testing.TB, name, text string) string {
	tb.Helper()
	file := filepath.Join(tb.TempDir(), name)
	must.Do(tb, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// newCluster returns a cluster that does not run yet. Its directory has a short path, because it
// contains sockets. The directory and all processes are removed after the test.
func newCluster(tb testing.TB, network string) *cluster {
	tb.Helper()
	bin := filepath.Join(repo(tb), "bin")
	for _, need := range []string{"hactl", "podmaster", "kube/kube-apiserver", "kube/kubectl"} {
		if _, err := os.Stat(filepath.Join(bin, need)); err != nil {
			tb.Fatalf("%v: run these tests by `make test`, or after `make build kube`", err)
		}
	}
	dir := must.Get(os.MkdirTemp("", "hactl-e2e-"))(tb)
	c := &cluster{devcluster.New(bin, dir, network), filepath.Join(bin, "kube", "kubectl")}
	tb.Cleanup(func() {
		if tb.Failed() {
			c.keepLogs(tb)
		}
		if err := c.Purge(tb.Context()); err != nil && !strings.Contains(err.Error(), "no dev cluster") {
			tb.Error(err)
		}
		_ = os.RemoveAll(dir)
	})
	return c
}

// result is the result of a command.
type result struct {
	args           []string
	code           int
	stdout, stderr string
}

func (r result) String() string {
	return fmt.Sprintf("hactl %s: exit %d\n%s%s", strings.Join(r.args, " "), r.code, r.stdout, r.stderr)
}

// says fails the test unless the command's standard error has the words.
func (r result) says(tb testing.TB, words string) {
	tb.Helper()
	if !strings.Contains(r.stderr, words) {
		tb.Errorf("want %q from %v", words, r)
	}
}

// run runs hactl and waits for it.
func (c *cluster) run(ctx context.Context, args ...string) result {
	cmd := c.Command(ctx, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	r := result{args: args, stdout: out.String(), stderr: errs.String()}
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		r.code = exit.ExitCode()
	case err != nil:
		r.code, r.stderr = -1, r.stderr+err.Error()
	}
	return r
}

// must runs hactl, and ends the test if it fails.
func (c *cluster) must(tb testing.TB, args ...string) result {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), 5*time.Minute)
	defer cancel()
	r := c.run(ctx, args...)
	if r.code != 0 {
		tb.Fatal(r)
	}
	return r
}

// refuses runs hactl, and fails the test unless that is refused with the words.
func (c *cluster) refuses(tb testing.TB, words string, args ...string) {
	tb.Helper()
	if r := c.run(tb.Context(), args...); r.code != exitcode.Refused || !strings.Contains(r.stderr, words) {
		tb.Errorf("want a refusal with %q: %v", words, r)
	}
}

// up starts the cluster.
func (c *cluster) up(tb testing.TB, more ...string) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), 5*time.Minute)
	defer cancel()
	must.Get(c.Up(ctx, more...))(tb)
}

// first returns the first master's address.
func (c *cluster) first() string { return c.Address(1) }

// root returns the folder with a master's files.
func (c *cluster) root(m string) string { return filepath.Join(c.Dir, m) }

// masters returns the names of the masters: m1, m2, …
func (c *cluster) masters(tb testing.TB) []string {
	tb.Helper()
	var info struct{ Masters int }
	data := must.Get(os.ReadFile(filepath.Join(c.Dir, "dev.json")))(tb)
	must.Do(tb, json.Unmarshal(data, &info))
	var names []string
	for i := range info.Masters {
		names = append(names, fmt.Sprintf("m%d", i+1))
	}
	return names
}

// client returns the server and the administrator's credentials from the kubeconfig.
func (c *cluster) client(tb testing.TB) (server string, cfg *tls.Config) {
	tb.Helper()
	admin := must.Get(c.Client())(tb)
	return admin.Server, admin.TLS
}

// keepLogs copies the logs and events of a failed test to a directory that is not removed.
func (c *cluster) keepLogs(tb testing.TB) {
	logs, _ := filepath.Glob(filepath.Join(c.Dir, "*", "var", "log", "hactl", "*.log"))
	if len(logs) == 0 {
		return // the test has removed the cluster
	}
	events, _ := filepath.Glob(filepath.Join(c.Dir, "*", "var", "lib", "hactl", "events.jsonl"))
	keep := filepath.Join(os.TempDir(), "hactl-e2e-logs", strings.ReplaceAll(tb.Name(), "/", "_"))
	_ = os.RemoveAll(keep)
	for _, path := range append(logs, events...) {
		data, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		to := filepath.Join(keep, strings.TrimPrefix(path, c.Dir))
		if os.MkdirAll(filepath.Dir(to), 0o700) == nil {
			_ = os.WriteFile(to, data, 0o600)
		}
	}
	tb.Logf("logs of the failed cluster: %s", keep)
}
