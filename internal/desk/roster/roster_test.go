package roster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/test/must"
)

type hostFunc func(context.Context, remote.Command) error

func (f hostFunc) Run(ctx context.Context, c remote.Command) error { return f(ctx, c) }

// masterWith returns a master whose PATH has only these scripts, sh and env.
func masterWith(t *testing.T, scripts map[string]string) (_ remote.Runner, dir string) {
	dir = t.TempDir()
	err := errors.Join(os.Symlink("/bin/sh", dir+"/sh"), os.Symlink("/usr/bin/env", dir+"/env"), os.Mkdir(dir+"/kube", 0o700))
	for name, text := range scripts {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o700))
	}
	must.Do(t, err)
	return hostFunc(func(ctx context.Context, c remote.Command) error {
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, filepath.Join(dir, c.Args[0]), c.Args[1:]...)
		cmd.Env, cmd.Stdout, cmd.Stderr = []string{"PATH=" + dir}, c.Stdout, &stderr
		err := cmd.Run()
		if exit, ran := errors.AsType[*exec.ExitError](err); ran {
			return &remote.ExitError{Code: exit.ExitCode(), Stderr: stderr.String()}
		}
		return err
	}), dir
}

func TestEveryReleaseIsAskedAsWellAsItCanAnswer(t *testing.T) {
	const (
		current       = `echo '{"machines": [{"machine": "w1"}], "revoked": ["w2"]}'`
		noneRevoked   = `echo '{"machines": [{"machine": "w1"}], "revoked": []}'`
		deleted       = `echo '{"machines": [{"machine": "w3", "state": "ready"}], "nodes": [], "revoked": []}'`
		noRevocations = `echo '{"machines": [{"machine": "w1"}]}'`
		noCommand     = `echo 'unknown command' >&2; exit 2`
		down          = `echo 'etcd has no leader' >&2; exit 5`
	)
	answers := fmt.Sprintf("echo node/w1; echo %s/hactl-flannel; echo %[1]s/%s", policies, revoke.PolicyName("w2"))
	whole, nodes := Roster{[]string{"w1"}, []string{"w2"}}, Roster{Nodes: []string{"w1"}}
	for name, c := range map[string]struct {
		scripts map[string]string
		want    Roster
		fails   string
	}{
		"no kubectl is needed":            {map[string]string{"hactl": current}, whole, ""},
		"nor if no node is revoked":       {map[string]string{"hactl": noneRevoked}, Roster{[]string{"w1"}, []string{}}, ""},
		"in maintenance, but no node":     {map[string]string{"hactl": deleted}, Roster{[]string{}, []string{}}, ""},
		"an older hactl":                  {map[string]string{"hactl": noRevocations, "kube/kubectl": answers}, whole, ""},
		"an older hactl, without kubectl": {map[string]string{"hactl": noRevocations}, nodes, ErrTooOld.Error()},
		"the oldest, and kubectl in PATH": {map[string]string{"hactl": noCommand, "kubectl": answers}, whole, ""},
		"the oldest, without kubectl":     {map[string]string{"hactl": noCommand}, Roster{}, ErrTooOld.Error()},
		"kubectl fails half way":          {map[string]string{"hactl": noCommand, "kubectl": "echo node/w1; echo refused >&2; exit 1"}, Roster{}, "refused"},
		"the cluster is down":             {map[string]string{"hactl": down, "kubectl": answers}, Roster{}, "etcd has no leader"},
		"something else is printed":       {map[string]string{"hactl": "echo hello"}, Roster{}, "read what"},
	} {
		master, dir := masterWith(t, c.scripts)
		got, err := Ask(t.Context(), master, dir+"/kube")
		if !reflect.DeepEqual(got, c.want) || (err == nil) != (c.fails == "") || !strings.Contains(fmt.Sprint(err), c.fails) {
			t.Errorf("%s: %#v, %v; want %#v, %q", name, got, err, c.want, c.fails)
		}
	}
}

func TestAMasterThatHangsIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := Ask(t.Context(), hostFunc(func(ctx context.Context, _ remote.Command) error { <-ctx.Done(); return ctx.Err() }), "")
		if exitcode.Of(err) != exitcode.Unreachable {
			t.Error(err)
		}
	})
}

func TestALongNameIsRecognizedByItsHash(t *testing.T) {
	long := strings.Repeat("a", 250)
	r := Roster{Revoked: []string{strings.TrimPrefix(revoke.PolicyName(long), revoke.PolicyName("")), "w10"}}
	if !r.Refuses(long) || r.Refuses(long+"b") || r.Refuses("w1") || !r.Refuses("w10") {
		t.Error(r)
	}
}
