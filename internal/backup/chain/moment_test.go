package chain

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestParseMoment(t *testing.T) {
	berlin := must.Get(time.LoadLocation("Europe/Berlin"))(t)
	now := time.Date(2026, 12, 29, 16, 0, 0, 0, berlin)
	for text, want := range map[string]string{
		"2026-12-29 14:02:11": "13:02:11", " 2026-12-29  14:02:11 utc": "14:02:11", "2026-12-29T14:02:11Z": "14:02:11", "2026-12-29T14:02:11+02:00": "12:02:11",
		"2026-12-29 14:02:11 +0200": "12:02:11", "2026-12-29 14:02": "13:02:00", "14:02": "13:02:00", "14:02:11.5 UTC": "14:02:11.5",
		"10m ago": "14:50:00", "10m": "14:50:00", When(now): "15:00:00", "1h 30m ago": "13:30:00", "0.25d ago": "09:00:00",
		"@1798552931": "14:02:11", "@1798552931500": "14:02:11.5",
	} {
		if m, err := ParseMoment(text, now); err != nil || m.Revision != 0 || m.Time.UTC().Format("2006-01-02 15:04:05.9") != "2026-12-29 "+want {
			t.Errorf("%q is %v, %v; want %s UTC", text, m, err, want)
		}
	}
	for text, want := range map[string]Moment{"latest": {}, "4711": {Revision: 4711}, "revision 7": {Revision: 7}, "r1798596131000000": {Revision: 1798596131000000}} {
		if m, err := ParseMoment(text, now); err != nil || m != want {
			t.Errorf("%q is %v, %v", text, m, err)
		}
	}
	for text, want := range map[string]string{
		"": "neither", "0": "neither", "-5": "neither", "2026-12-29": "whole day", "2026-13-01 10:00": "neither", "2026-12-29 14:02:11 CST": "offset",
		"ten minutes ago": "no duration", "-1m ago": "no duration", "16:00:01": "future", "2026-10-25 02:30": "twice", "0001-01-01 00:00 UTC": "neither",
	} {
		if m, err := ParseMoment(text, now); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), want) || exitcode.HintOf(err) == "" {
			t.Errorf("%q is %v, %v; want %q", text, m, err, want)
		}
	}
}

func TestBase(t *testing.T) {
	entry := func(name, id string, hours int, revision int64) backup.Entry {
		return backup.Entry{Name: name, Cluster: "prod", ID: id, Made: noon.Add(time.Duration(hours) * time.Hour), Revision: revision, Whole: name != "cut"}
	}
	all := []backup.Entry{entry("restored", "b", 3, 1e9), entry("cut", "a", 2, 300), entry("second", "a", 1, 200), entry("first", "a", 0, 100)}
	for to, want := range map[Moment]string{
		{}: "restored", {Revision: 200}: "second", {Revision: 199}: "first", {Revision: 400}: "second", {Time: noon.Add(150 * time.Minute)}: "second",
		{Time: noon}: "first", {Time: noon.Add(time.Hour)}: "first", {Time: noon.Add(time.Hour + time.Second)}: "second", {Revision: 99}: "", {Time: noon.Add(-time.Second)}: "",
	} {
		if e, err := Base(all, to); e.Name != want || errors.Is(err, backup.ErrNotFound) != (want == "") {
			t.Errorf("%v: %q, %v; want %q", to, e.Name, err, want)
		}
	}
	if e, err := Base(append(all, entry("the original still runs", "a", 4, 500)), Moment{}); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("of two clusters: %q, %v", e.Name, err)
	}
}
