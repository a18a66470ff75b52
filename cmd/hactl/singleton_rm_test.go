package main

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/parallel"
)

func TestSingletonRm(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	cluster := etcdtest.Start(t, 1, etcdtest.Options{})
	client, err := etcdlock.Dial(etcdlock.Config{Endpoints: cluster.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	take := func(name string) (*etcdlock.Lock, lease.Held) {
		t.Helper()
		l, err := client.Lock(name)
		if err != nil {
			t.Fatal(err)
		}
		seen, err := l.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		claim := lease.Claim{ID: "1", Holder: "m1\x1b[2J", TTL: time.Second}
		if name == "alive" {
			claim.TTL = time.Minute // also if its renewals stall
		}
		h, err := l.Take(t.Context(), seen, claim)
		if err != nil {
			t.Fatal(err)
		}
		return l, h
	}
	_, h := take("ended")
	if err := h.Release(t.Context(), lease.Release{}); err != nil {
		t.Fatal(err)
	}
	waited, h := take("waited")
	if err := h.Release(t.Context(), lease.Release{}); err != nil {
		t.Fatal(err)
	}
	enlist(t, waited, "m2\nfake")
	paused, h := take("paused")
	if err := errors.Join(h.Release(t.Context(), lease.Release{}), paused.Pause(t.Context(), "test")); err != nil {
		t.Fatal(err)
	}
	take("dead")
	take("/registry/secrets") // an earlier podmaster allowed this
	_, alive := take("alive")
	ctx, stop := context.WithCancel(t.Context())
	renewed := make(chan struct{})
	go func() {
		defer close(renewed)
		for tick := time.Tick(20 * time.Millisecond); alive.Renewal(0)(ctx) == nil; { // until the end of the test
			<-tick
		}
	}()
	defer func() { stop(); <-renewed }()

	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"none", exitcode.Failed, "no singleton"},
		{"", exitcode.Usage, "one name"},
		{"-o xml ended", exitcode.Usage, "want text or json"},
		{"ended", exitcode.Refused, "terminal"},
		{"--dry-run ended", 0, "would remove ended\n"},
		{"--dry-run -o json ended", 0, `"removed": false`},
		{"--yes ended", 0, "removed ended\n"},
		{"--yes ended", exitcode.Failed, "no singleton"},
		{"--yes waited", exitcode.Refused, "m2 fake would run it"},
		{"--yes paused", exitcode.Refused, "paused"},
		{"--yes alive", exitcode.Refused, "m1 [2J holds it"},
		{"--yes -o json dead", 0, `"removed": true`},
		{"--yes /registry/secrets", 0, "removed /registry/secrets\n"},
	} {
		var out bytes.Buffer
		e := &env{stdin: strings.NewReader(""), stdout: &out, stderr: &out, getenv: func(string) string { return "" }}
		args := append([]string{"hactl", "singleton", "rm", "--etcd-servers", cluster.Endpoints()[0]}, strings.Fields(c.args)...)
		err := newApp(e).RunContext(t.Context(), args)
		said := out.String()
		if err != nil {
			said += err.Error()
		}
		if exitcode.Of(err) != c.code || !strings.Contains(said, c.want) {
			t.Errorf("rm %s: code %d, want %d and %q:\n%s", c.args, exitcode.Of(err), c.code, c.want, said)
		}
	}
	for name, there := range map[string]bool{"ended": false, "dead": false, "/registry/secrets": false, "waited": true, "paused": true, "alive": true} {
		l, err := client.Lock(name)
		if err != nil {
			t.Fatal(err)
		}
		if rec, err := l.Read(t.Context()); err != nil || (rec.Token != 0) != there {
			t.Errorf("%s: %+v, %v; want it there: %v", name, rec, err, there)
		}
	}
}
