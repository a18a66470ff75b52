package dev

import (
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master/logs"
	"github.com/hactl/hactl/test/must"
)

func TestLogs(t *testing.T) {
	f := testDirectory(t)
	l := f.Layout("m1")
	must.Do(t, l.MkdirAll())
	for unit, text := range map[string]string{
		"hactl-etcd":               "one\ntwo\nthree\nhalf a li",
		"podmaster@kube-scheduler": "scheduled\n",
	} {
		must.WriteFile(t, l.LogFile(unit), text)
	}
	cases := []struct {
		proc  string
		lines int
		want  string
	}{
		{"etcd", 0, "one\ntwo\nthree\n"},
		{"hactl-etcd.service", 2, "two\nthree\n"},
		{"scheduler", 0, "scheduled\n"}, // in its podmaster's log
		{"", 1, "hactl-etcd | three\npodmaster@kube-scheduler | scheduled\n"},
	}
	for _, c := range cases {
		var b strings.Builder
		if err := f.Logs(t.Context(), "m1", logs.Options{Units: strings.Fields(c.proc), Lines: c.lines}, &b); err != nil {
			t.Errorf("%q: %v", c.proc, err)
		}
		if b.String() != c.want {
			t.Errorf("%q, %d lines: got %q, want %q", c.proc, c.lines, b.String(), c.want)
		}
	}
	err := f.Logs(t.Context(), "m1", logs.Options{Units: []string{"nginx"}}, io.Discard)
	if exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "hactl-etcd") {
		t.Errorf("no such log: %v", err)
	}
	if hint := exitcode.HintOf(err); !strings.Contains(hint, "dev logs m1") {
		t.Errorf("no such log: the hint is %q", hint)
	}
}
