package chain

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
)

// Moment is a revision or a time. The zero Moment is the latest one that was stored.
type Moment struct {
	Revision int64
	Time     time.Time
}

func (m Moment) String() string {
	switch {
	case m.Revision != 0:
		return fmt.Sprint("revision ", m.Revision)
	case !m.Time.IsZero():
		return When(m.Time)
	}
	return "the latest change"
}

// ParseMoment reads what a user has typed. A time without a zone is in that of now.
func ParseMoment(text string, now time.Time) (Moment, error) {
	wrong := func(why string) (Moment, error) {
		return Moment{}, exitcode.Errorf(exitcode.Usage, "the moment %.100q %s", text, why).
			WithHint("latest, '10m ago', '2026-12-29 14:02:11' in local time, the same followed by UTC or an offset such as +01:00, or a revision")
	}
	s := strings.ToLower(strings.Join(strings.Fields(text), " "))
	if s == "latest" {
		return Moment{}, nil
	}
	if n, err := strconv.ParseInt(strings.TrimPrefix(s, "r"), 10, 64); err == nil && n > 0 {
		return Moment{Revision: n}, nil
	}
	if ago, ok := strings.CutSuffix(s, " ago"); ok {
		d, err := lenient.Duration(strings.ReplaceAll(ago, " ", ""))
		if err != nil || d < 0 {
			return wrong("has no duration such as 90s, 10m or 1h30m")
		}
		return Moment{Time: now.Add(-d).Truncate(time.Second)}, nil
	}
	t, zoned, ok := parseTime(strings.ToUpper(s), now)
	switch {
	case !ok || t.IsZero():
		return wrong("is neither a time nor a revision")
	case !zoned && repeated(t):
		return wrong("occurs twice, because the clocks were set back: give it in UTC")
	case t.After(now):
		return wrong("is in the future: it is now " + When(now))
	}
	return Moment{Time: t}, nil
}

// parseTime returns whether s has a zone, and whether it is a time at all.
func parseTime(s string, now time.Time) (t time.Time, zoned, ok bool) {
	if rest, is := strings.CutSuffix(s, " UTC"); is {
		s, now = rest, now.UTC()
	}
	if len(s) > 2 && s[2] == ':' {
		s = now.Format(time.DateOnly) + " " + s
	}
	s = strings.Replace(s, "T", " ", 1)
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04"} {
		for _, zone := range []string{"Z07:00", " Z07:00", " -0700"} {
			if t, err := time.Parse(layout+zone, s); err == nil {
				return t, true, true
			}
		}
		if t, err := time.ParseInLocation(layout, s, now.Location()); err == nil {
			return t, false, true
		}
	}
	return time.Time{}, false, false
}

// repeated reports whether clocks in t's zone show its time twice.
func repeated(t time.Time) bool {
	return t.Add(time.Hour).Format(time.DateTime) == t.Format(time.DateTime) || t.Add(-time.Hour).Format(time.DateTime) == t.Format(time.DateTime)
}

// When prints a time in UTC and in local time.
func When(t time.Time) string {
	utc, local := t.UTC(), t.Local()
	layout := "15:04:05 MST"
	if utc.Day() != local.Day() {
		layout = time.DateOnly + " " + layout
	}
	if name, _ := local.Zone(); name == "UTC" {
		layout = "15:04:05 local time"
	}
	return fmt.Sprintf("%s UTC (%s)", utc.Format(time.DateTime), local.Format(layout))
}

// Base returns the newest complete backup that is not after the moment. Like backup.Choose, it refuses to
// guess between two clusters, and returns backup.ErrNotFound, wrapped, if there is none.
func Base(all []backup.Entry, to Moment) (e backup.Entry, err error) {
	// A backup's time is rounded down, so one from the same second is only the second choice.
	for _, slack := range []time.Duration{time.Second, 0} {
		e, err = backup.Choose(slices.DeleteFunc(slices.Clone(all), func(e backup.Entry) bool { return to.before(e.Revision, e.Made.Add(slack)) }))
		if !errors.Is(err, backup.ErrNotFound) {
			return e, err
		}
	}
	return e, exitcode.Errorf(exitcode.Failed, "%w from before %s", err, to).WithHint("hactl backup ls shows the oldest one").WithReason(exitcode.BackupNotFound)
}

// before reports whether m is before a revision that has this number and time.
func (m Moment) before(revision int64, at time.Time) bool {
	return m.Revision != 0 && m.Revision < revision || !m.Time.IsZero() && m.Time.Before(at)
}
