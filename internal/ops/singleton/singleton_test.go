package singleton

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

func TestHolderWatch(t *testing.T) {
	const ttl = 3 * time.Second
	held := etcdlock.Info{Holder: "m1", Token: 5, Beat: 7, TTL: ttl, Delay: 2 * time.Second}
	beats, taken, ended := held, held, held
	beats.Beat, taken.Token, ended.Holder = 8, 9, ""
	for name, tc := range map[string]struct {
		i    etcdlock.Info
		at   time.Duration
		want holderState
	}{
		"it renewed":                      {beats, time.Hour, alive},
		"another one took it":             {taken, time.Hour, alive},
		"nobody holds it":                 {ended, time.Hour, unknown},
		"within its lease":                {held, ttl, unknown},
		"run out, but for the lock delay": {held, ttl + 2*time.Second, unknown},
		"run out":                         {held, 6 * time.Second, dead},
	} {
		var v holderWatch
		if got := v.see(held, 0); got != unknown {
			t.Errorf("at first sight: %v", got)
		}
		if got := v.see(tc.i, tc.at); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestSingletonTable(t *testing.T) {
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	var out bytes.Buffer
	err := Table(&out, []etcdlock.Info{
		{Name: "a", Holder: "m1", Token: 7, Since: now.Add(-90 * time.Second), TTL: 3 * time.Second, Renewed: now, Waiting: []etcdlock.Candidate{{Name: "m2"}, {Name: "m3"}}},
		{Name: "b", Holder: "m1", Token: 8, Since: now, TTL: 3 * time.Second, Renewed: now.Add(-time.Minute)},
		{Name: "c", Token: 9, Paused: true, Last: "m3", Ended: "paused", MoveTo: "m2"},
		{Name: "d", Token: 9, Last: "m3"},
		{Name: "e", Token: 9, Last: "m3", Ended: "paused"},
	}, now)
	want := `NAME  HOLDER  TOKEN  SINCE  WAITING  NOTE
a     m1      7      1m30s  m2,m3    -
b     m1      8      0s     -        not renewed for 1m0s
c     -       9      -      -        paused; moving to m2; last held by m3
d     -       9      -      -        last held by m3
e     -       9      -      -        last held by m3, paused
`
	if err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, out.String())
	}
}

func TestMoveTarget(t *testing.T) {
	a := Admin{Command: func(words ...string) string { return strings.Join(words, "|") }}
	i := etcdlock.Info{Name: "k", Holder: "m1", Waiting: []etcdlock.Candidate{{Name: "m2"}, {Name: "m3"}}}
	for to, want := range map[string]string{"": "m2", "m3": "m3", "m1": "m1"} {
		if got, err := a.moveTarget(i, to); err != nil || got != want {
			t.Errorf("to %q: %q, %v", to, got, err)
		}
	}
	var e *exitcode.Error
	i.Waiting = []etcdlock.Candidate{{Name: "m2;reboot"}}
	if _, err := a.moveTarget(i, "m9"); !errors.As(err, &e) || e.Hint != "move|k|--to|m2;reboot" {
		t.Errorf("no such candidate: %v, %q", err, e.Hint)
	}
	if _, err := a.moveTarget(etcdlock.Info{Name: "k"}, ""); !errors.As(err, &e) || e.Code != exitcode.Refused {
		t.Errorf("nobody waits: %v", err)
	}
}
