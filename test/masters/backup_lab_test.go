//go:build lab

package masters

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/testwait"
)

// The agents make backups on schedule, one for the whole cluster, and restore one as a test, in memory:
// the folder on the disk has no room for it here. Status reports what would be missing in an emergency.
func TestBackupsOnSchedule(t *testing.T) {
	m := up(t, 3)
	m.configureAt(t, nil, "etcd: {backup: {every: 20s, to: [\"dir:///var/backups/größe x\"]}}\n", three...)
	for _, n := range three {
		m.shell(t, n, "install -d -m 0700 /var/lib/hactl{,/rehearsal} && mount -t tmpfs -o size=1m,mode=0700 none /var/lib/hactl/rehearsal")
	}
	m.bootstrap(t, three)
	m.healthy(t, three...)

	warns := func(r status.Report, code string) bool {
		return slices.ContainsFunc(r.Reasons, func(x status.Reason) bool { return x.Code == code })
	}
	var r status.Report
	var first time.Time
	testwait.For(t, "two backups, one of them restored as a test", 3*patience, func() error {
		r = m.report(t, "m2")
		switch b := r.Backups; {
		case b == nil || b.Made.IsZero():
			return errors.New("no backup is there")
		case b.Failed != nil || b.Destinations[0].Failed != nil:
			t.Fatalf("a backup failed: %+v", b)
		case first.IsZero() || b.Made.Equal(first):
			first = b.Made
			return errors.New("only one backup is there")
		case b.TestRestore == nil:
			return errors.New("none was restored as a test")
		case b.TestRestore.Error != "" || b.TestRestore.Keys == 0: // the backup may be older than Kubernetes' first key
			t.Fatalf("the test restore: %+v", b.TestRestore)
		}
		return nil
	})
	if !warns(r, status.CodeBackupKey) || !warns(r, status.CodeBackupOwnDisks) {
		t.Errorf("not told: %+v", r.Reasons)
	}
	if o := m.must(t, "m3", "backup", "key"); !strings.Contains(o.stdout, "AGE-SECRET-KEY-1") {
		t.Error("no key is printed")
	}
	if r = m.report(t, "m1"); warns(r, status.CodeBackupKey) {
		t.Errorf("the key was taken, and yet: %+v", r.Reasons)
	}
	var told struct{ Events []event.Event }
	if o := m.must(t, "m1", "events", "--unit", "backup", "-o", "json"); json.Unmarshal([]byte(o.stdout), &told) != nil || len(told.Events) < 2 {
		t.Errorf("events: %v", o)
	}
	for _, e := range told.Events {
		t.Logf("measure: %s on %s: %s after %.1fs", e.Action, e.Master, e.Result, e.Took)
		if e.Result != "ok" {
			t.Errorf("an event says %+v", e)
		}
	}
	var stored []backup.Entry
	for _, n := range three {
		for name := range strings.Lines(m.shell(t, n, "ls '/var/backups/größe x' 2>/dev/null || true").stdout) {
			e, ok := backup.ParseName(strings.TrimSpace(name), 136)
			if !ok {
				t.Errorf("on %s lies %q", n, name)
			}
			if !slices.Contains(stored, e) { // the others copy it
				stored = append(stored, e)
			}
		}
	}
	slices.SortFunc(stored, func(a, b backup.Entry) int { return a.Made.Compare(b.Made) })
	for i := 1; i < len(stored); i++ {
		if stored[i].Made.Sub(stored[i-1].Made) < 10*time.Second {
			t.Errorf("two masters made one at the same time: %+v", stored)
		}
	}
	if len(stored) < 2 {
		t.Errorf("the folders have only %+v", stored)
	}
}
