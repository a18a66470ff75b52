package main

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/jointoken"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/watchdogs"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/compat"
	"github.com/hactl/hactl/test/must"
)

// asTyped runs a command line like a user of the first release.
func asTyped(ctx context.Context, args ...string) (stdout string, err error) {
	var b strings.Builder
	getenv := variables{"HOME": compat.Home}.get
	app := newApp(&env{stdin: strings.NewReader(""), stdout: &b, stderr: io.Discard, getenv: getenv})
	// Hidden spellings must keep working, too.
	walk("", app.Commands, func(path string, c *cli.Command) { c.Hidden = c.Hidden && !slices.Contains(superseded, path) })
	err = app.RunContext(ctx, flagsFirst(app, append([]string{"hactl"}, args...)))
	return b.String(), err
}

// corrected lists defaults that were wrong: large databases needed more time than they allowed, and
// the number of masters was never 0.
var corrected = []string{
	"hactl dev up --masters: default , was 0",
	"hactl dev up --timeout: default , was 3m0s", // now counted from the last progress
	"hactl bootstrap --timeout: default 30m0s, was 10m0s",
	"hactl join --timeout: default 30m0s, was 10m0s",
	"hactl etcd defrag --timeout: default 1h0m0s, was 5m0s",
	"hactl etcd alarm repair --timeout: default 1h0m0s, was 5m0s",
}

func TestCommandsOfTheFirstReleaseWork(t *testing.T) {
	now := must.Get(compat.Help("hactl", func(args ...string) (string, error) { return asTyped(t.Context(), args...) }))(t)
	for _, lost := range compat.LostOptions("hactl", now) {
		if !slices.Contains(corrected, lost) {
			t.Error(lost)
		}
	}
}

func TestExitCodesOfTheFirstRelease(t *testing.T) {
	root := t.TempDir()
	for _, x := range compat.Exits("hactl") {
		args := slices.Clone(x.Args)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "ROOT", root)
		}
		if _, err := asTyped(t.Context(), args...); exitcode.Of(err) != x.Code {
			t.Errorf("hactl %s: exit code %d, was %d: %v", strings.Join(x.Args, " "), exitcode.Of(err), x.Code, err)
		}
	}
}

func TestJSONOfTheFirstReleaseHasItsFields(t *testing.T) {
	printed := map[string]any{
		"GET /v1/node":             status.Node{}, // agents of two releases ask each other for these
		"hactl bootstrap":          converge.Result{},
		"hactl cert ls":            certReport{},
		"hactl config validate":    bootstrap.ValidationReport{},
		"hactl etcd alarm list":    []etcdadmin.Alarm{},
		"hactl etcd member list":   etcdMembersJSON{},
		"hactl etcd snapshot save": etcdadmin.Snapshot{},
		"hactl events":             observe.EventReport{},
		"hactl lb status":          lb.Status{},
		"hactl preflight":          preflight.Report{},
		"hactl singleton ls": struct {
			Singletons []etcdlock.Info `json:"singletons"`
		}{},
		"hactl status":          status.Report{},
		"hactl token ls":        jointoken.Report{},
		"hactl watchdog status": watchdogs.Report{},
	}
	for command, fields := range compat.RecordedFields() {
		v, known := printed[command]
		if !known {
			t.Errorf("what does %s print?", command)
			continue
		}
		for _, lost := range fields.Lost(compat.FieldsOfType(v)) {
			t.Errorf("%s: %s", command, lost)
		}
	}
}
