package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
)

func TestSingletonRm(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	s := newSingletons(t)
	const holder = "m1\x1b[2J"
	take := func(name string) (*etcdlock.Lock, lease.Held) { return s.take(name, holder, time.Second) }
	_, h := take("ended")
	must.Do(t, h.Release(t.Context(), lease.Release{}))
	waited, h := take("waited")
	must.Do(t, h.Release(t.Context(), lease.Release{}))
	enlist(t, waited, "m2\nfake")
	paused, h := take("paused")
	must.Do(t, errors.Join(h.Release(t.Context(), lease.Release{}), paused.Pause(t.Context(), "test")))
	take("dead")
	take("/registry/secrets")                        // an earlier podmaster allowed this
	_, alive := s.take("alive", holder, time.Minute) // also if its renewals stall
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
		said, err := s.run(strings.Fields("rm " + c.args)...)
		if err != nil {
			said += err.Error()
		}
		if exitcode.Of(err) != c.code || !strings.Contains(said, c.want) {
			t.Errorf("rm %s: code %d, want %d and %q:\n%s", c.args, exitcode.Of(err), c.code, c.want, said)
		}
	}
	for name, there := range map[string]bool{"ended": false, "dead": false, "/registry/secrets": false, "waited": true, "paused": true, "alive": true} {
		if rec, err := s.lock(name).Read(t.Context()); err != nil || (rec.Token != 0) != there {
			t.Errorf("%s: %+v, %v; want it there: %v", name, rec, err, there)
		}
	}
}
