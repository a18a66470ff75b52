package main

import (
	"context"
	"encoding/json"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
)

// enlist lists a candidate until the test ends. An entry that is not refreshed expires.
func enlist(t *testing.T, lock *etcdlock.Lock, name string) {
	t.Helper()
	presence := must.Get(lock.Register(t.Context(), etcdlock.Candidate{Name: name, ID: name}, nil))(t)
	ended := make(chan error)
	go func() { ended <- presence.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// singletons is an etcd with the locks of singletons.
type singletons struct {
	t      *testing.T
	etcd   *etcdtest.Cluster
	client *etcdlock.Client
}

func newSingletons(t *testing.T) singletons {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := must.Get(etcdlock.Dial(etcdlock.Config{Endpoints: etcd.Endpoints()}))(t)
	t.Cleanup(func() { client.Close() })
	return singletons{t, etcd, client}
}

// run runs `hactl singleton ARGS…`, and returns both of its streams.
func (s singletons) run(args ...string) (string, error) {
	var out strings.Builder
	err := testEnv(&out).run(s.t.Context(), slices.Concat([]string{"singleton", args[0], "--etcd-servers", s.etcd.Endpoints()[0]}, args[1:])...)
	return out.String(), err
}

func (s singletons) lock(name string) *etcdlock.Lock { return must.Get(s.client.Lock(name))(s.t) }

// take gives a singleton a holder, which renews nothing.
func (s singletons) take(name, holder string, ttl time.Duration) (*etcdlock.Lock, lease.Held) {
	s.t.Helper()
	lock := s.lock(name)
	seen := must.Get(lock.Read(s.t.Context()))(s.t)
	return lock, must.Get(lock.Take(s.t.Context(), seen, lease.Claim{ID: "1", Holder: holder, TTL: ttl}))(s.t)
}

func TestSingletonCommands(t *testing.T) {
	s := newSingletons(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 2)
	defer func() { cancel(); <-ended; <-ended }()
	for _, name := range []string{"m1", "m2"} {
		lock := s.lock("work")
		enlist(t, lock, name)
		e := must.Get(lease.New(lease.Config{Lock: lock, Holder: name}))(t)
		go func() {
			ended <- e.Run(ctx, func(ctx context.Context, _ *lease.Term) error { <-ctx.Done(); return nil })
		}()
	}
	prints := func(want string, args ...string) string {
		t.Helper()
		out, err := s.run(args...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("%v: %v, want %q:\n%s", args, err, want, out)
		}
		return out
	}
	refuse := func(code int, want string, args ...string) (out, hint string) {
		t.Helper()
		out, err := s.run(args...)
		if exitcode.Of(err) != code || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v (code %d), want code %d and %q\n%s", args, err, exitcode.Of(err), code, want, out)
		}
		return out, exitcode.HintOf(err)
	}
	server := " --etcd-servers " + s.etcd.Endpoints()[0]
	get := func() etcdlock.Info {
		t.Helper()
		var doc struct{ Singletons []etcdlock.Info }
		if err := json.Unmarshal([]byte(prints("singletons", "ls", "-o", "json", "work")), &doc); err != nil || len(doc.Singletons) != 1 {
			t.Fatalf("json: %+v, %v", doc, err)
		}
		return doc.Singletons[0]
	}
	prints("", "move", "--to", "m2", "work") // m2 may already hold it
	if i := get(); i.Holder != "m2" || len(i.Waiting) != 1 || i.Waiting[0].Name != "m1" {
		t.Errorf("after the move: %+v", i)
	}
	prints("would move work from m2 to m1", "move", "--dry-run", "work")
	prints("is held by m1", "move", "work")
	prints("already holds", "move", "--to", "m1", "work")
	if _, hint := refuse(exitcode.Refused, `"m9" is not a candidate for work, only m2`, "move", "--to", "m9", "work"); hint != "hactl singleton move work --to m2"+server {
		t.Errorf("hint %q", hint)
	}
	if _, hint := refuse(exitcode.Failed, "no singleton", "move", "none"); hint != "hactl singleton ls"+server {
		t.Errorf("hint %q", hint)
	}
	if out, _ := refuse(exitcode.Failed, `"none": no singleton`, "ls", "none", "work"); !strings.Contains(out, "\nwork ") {
		t.Errorf("what there is was not listed:\n%s", out)
	}
	refuse(exitcode.Refused, "terminal", "pause", "work")
	prints("would stop work on m1", "pause", "--dry-run", "work")
	prints("is paused", "pause", "--yes", "work")
	prints("paused", "ls")
	if i := get(); i.Holder != "" || !i.Paused {
		t.Errorf("paused: %+v", i)
	}
	for _, args := range [][]string{{"move", "--dry-run", "work"}, {"move", "--to", "m2", "work"}} {
		if _, hint := refuse(exitcode.Refused, "work is paused", args...); hint != "hactl singleton resume work"+server {
			t.Errorf("hint %q", hint)
		}
	}
	if i := get(); !i.Paused || i.MoveTo != "" || i.Holder != "" {
		t.Errorf("a move changed the pause: %+v", i)
	}
	prints("is held by", "resume", "work")
	prints("is not paused", "resume", "work")

	must.Get(s.etcd.Client().Put(t.Context(), etcdlock.Root+"broken/term", "x"))(t)
	if out := prints("term at revision", "ls"); !strings.Contains(out, "\nwork ") {
		t.Errorf("one record that cannot be read hides the others:\n%s", out)
	}
	refuse(exitcode.Failed, "term at revision", "pause", "--yes", "broken")
}

// A dead holder's record does not change, so only the missing renewals show that it is dead.
func TestSingletonWithADeadHolder(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	s := newSingletons(t)
	short, _ := s.take("short", "d1", time.Second)
	if out, err := s.run("pause", "--yes", "short"); err != nil || !strings.Contains(out, "short is paused; its last holder d1 has shown no sign of life for ") {
		t.Errorf("pause: %v\n%s", err, out)
	}
	if out, err := s.run("resume", "short"); err != nil || !strings.Contains(out, "no longer paused, but has no candidate to run it; its last holder d1") {
		t.Errorf("resume: %v\n%s", err, out)
	}
	if rec, err := short.Read(t.Context()); err != nil || rec.Paused || rec.Ended {
		t.Errorf("after the resume: %+v, %v", rec, err)
	}
	// A holder that has not been watched yet does not count as dead.
	long, _ := s.take("long", "d1", time.Hour)
	out, err := s.run("pause", "--yes", "--timeout=5s", "long")
	if exitcode.Of(err) != exitcode.TimedOut || !strings.Contains(err.Error(), "the pause of long is set, but d1 still held it") {
		t.Errorf("pause: %v\n%s", err, out)
	}
	if rec, err := long.Read(t.Context()); err != nil || !rec.Paused {
		t.Errorf("%+v, %v", rec, err)
	}
	if out, err := s.run("resume", "--timeout=5s", "long"); exitcode.Of(err) != exitcode.TimedOut || !strings.Contains(err.Error(), "long is no longer paused, but no candidate took it") {
		t.Errorf("resume: %v\n%s", err, out)
	}
}

// Every hint can be typed as shown, in the same place as the command.
func TestSingletonWithoutACluster(t *testing.T) {
	root := t.TempDir()
	_, talk, err := hactl(t, "", "singleton", "ls", "--root", root, "work")
	if exitcode.Of(err) != exitcode.Usage || exitcode.HintOf(err) != "hactl singleton ls work --root "+root+" --etcd-servers URL" {
		t.Error(talk)
	}
	if got := plain.Word("it's"); got != `'it'\''s'` {
		t.Errorf("quoted: %s", got)
	}
}

func TestSingletonHintsQuoteNames(t *testing.T) {
	c := cli.NewContext(nil, flag.NewFlagSet("move", flag.ContinueOnError), nil)
	if got := again(c, "move", "k", "--to", "m2;reboot"); got != "hactl singleton move k --to 'm2;reboot'" {
		t.Errorf("a name that a shell would take for a command: %s", got)
	}
}
