package chain

import (
	"cmp"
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

// UnixHint says what to type if the revision may be meant as a Unix time; otherwise it is empty. A time far in the
// future is not meant: each restore adds a billion to the revisions, so real ones look like such times.
func (m Moment) UnixHint() string {
	if t, ok := lenient.Unix(m.Revision); ok && t.Before(time.Now().AddDate(1, 0, 0)) {
		return fmt.Sprintf("a number is a revision; for %s, write @%d", When(t), m.Revision)
	}
	return ""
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
	if n, err := strconv.ParseInt(strings.TrimPrefix(strings.TrimPrefix(s, "revision "), "r"), 10, 64); err == nil && n > 0 {
		return Moment{Revision: n}, nil
	}
	t, err := lenient.Past(text, now)
	switch _, relative := lenient.Ago(text); {
	case errors.Is(err, lenient.ErrNoTime), err == nil && t.IsZero(), strings.Trim(s, "+-") == "0":
		return wrong("is neither a time nor a revision")
	case err != nil:
		return wrong(err.Error())
	case t.After(now):
		return wrong("is in the future: it is now " + When(now))
	case relative:
		t = t.Truncate(time.Second)
	}
	return Moment{Time: t}, nil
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
	return e, exitcode.Errorf(exitcode.Failed, "%w from before %s", err, to).
		WithHint("%s", cmp.Or(to.UnixHint(), "hactl backup ls shows the oldest one")).WithReason(exitcode.BackupNotFound)
}

// before reports whether m is before a revision that has this number and time.
func (m Moment) before(revision int64, at time.Time) bool {
	byRevision := m.Revision != 0 && m.Revision < revision
	byTime := !m.Time.IsZero() && m.Time.Before(at)
	return byRevision || byTime
}
