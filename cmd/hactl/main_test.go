package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// variables is an environment, whose get replaces os.Getenv.
type variables map[string]string

func (v variables) get(name string) string { return v[name] }

// testEnv has no input and no variables, and writes both streams to out.
func testEnv(out io.Writer) *env {
	return &env{stdin: strings.NewReader(""), stdout: out, stderr: out, getenv: variables{}.get}
}

func testApp() *cli.App { return newApp(testEnv(io.Discard)) }

// run runs a command line in this process, as main does.
func (e *env) run(ctx context.Context, args ...string) error {
	app := newApp(e)
	return app.RunContext(ctx, flagsFirst(app, append([]string{"hactl"}, args...)))
}

// capture is run, and returns what the command has printed.
func (e *env) capture(ctx context.Context, stdin string, args ...string) (stdout, stderr string, err error) {
	var out, talk strings.Builder
	e.stdin, e.stdout, e.stderr = strings.NewReader(stdin), &out, &talk
	err = e.run(ctx, args...)
	return out.String(), talk.String(), err
}

// hactl runs a command line without variables, and returns its output. stderr ends with the error.
func hactl(t *testing.T, stdin string, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	stdout, stderr, err = testEnv(nil).capture(ctx, stdin, args...)
	var printed strings.Builder
	exitcode.Print(&printed, "hactl", err)
	return stdout, stderr + printed.String(), err
}

// outcome is how a command has ended.
type outcome struct {
	t    *testing.T
	talk string // stderr, with the error
	err  error
}

// try is hactl for a command whose stdout does not matter.
func try(t *testing.T, stdin string, args ...string) outcome {
	_, talk, err := hactl(t, stdin, args...)
	return outcome{t, talk, err}
}

// want ends the test unless the command had this exit code, and has said all of the words.
func (o outcome) want(when string, code int, words ...string) {
	o.t.Helper()
	if exitcode.Of(o.err) != code || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(o.talk, w) }) {
		o.t.Fatalf("%s: exit code %d, want %d and %q\n%s", when, exitcode.Of(o.err), code, words, o.talk)
	}
}

// run runs a command line with the variables of this process.
func run(ctx context.Context, args ...string) (stdout string, err error) {
	stdout, _, err = (&env{getenv: os.Getenv}).capture(ctx, "", args...)
	return stdout, err
}

func sameAsFile(t *testing.T, file, got string) {
	t.Helper()
	if want := must.ReadFile(t, file); got != want {
		t.Errorf("%s: got\n%s\nwant\n%s", file, got, want)
	}
}

// clusterOf returns the cluster prod, with the masters m1, m2, … at these addresses.
func clusterOf(addresses ...string) *config.Cluster {
	c := config.Default()
	c.Name, c.Masters = "prod", nil
	for i, address := range addresses {
		c.Masters = append(c.Masters, config.Master{Name: fmt.Sprint("m", i+1), Address: address})
	}
	return c
}

// rootWith returns a new master's directories, with only its configuration.
func rootWith(t *testing.T, c *config.Cluster) layout.Layout {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	writeConfig(t, l, c)
	return l
}

func writeConfig(t *testing.T, l layout.Layout, c *config.Cluster) {
	t.Helper()
	must.WriteFile(t, l.ConfigFile(), string(must.Get(config.Marshal(c))(t)))
}
