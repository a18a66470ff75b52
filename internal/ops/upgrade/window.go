package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Window is the time in which a master may begin a part, such as "Sat 02:00-05:00", "Mon-Fri
// 22:00-04:00" or "03:00-05:00", in UTC. The days are those on which it opens. Empty: always.
type Window string

// span is a parsed Window.
type span struct {
	days     []time.Weekday
	from, to time.Duration // since midnight; to may be on the next day
}

// ParseWindow parses a user's input.
func ParseWindow(text string) (Window, error) {
	w := Window(strings.Join(strings.Fields(text), " "))
	if w == "" {
		return w, nil
	}
	_, err := w.parse()
	return w, err
}

func (w Window) parse() (span, error) {
	wrong := func(what string) (span, error) {
		return span{}, fmt.Errorf("window %q: %s; want days and hours in UTC, such as %q or %q", string(w), what, "Sat 02:00-05:00", "Mon-Fri 22:00-04:00")
	}
	days, hours, several := strings.Cut(string(w), " ")
	if !several {
		days, hours = "Sun-Sat", days
	}
	var s span
	for part := range strings.SplitSeq(days, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, to := weekday(first), weekday(last)
		if from < 0 || to < 0 {
			return wrong("no day is called " + part)
		}
		for d := from; ; d = (d + 1) % 7 {
			s.days = append(s.days, d)
			if d == to {
				break
			}
		}
	}
	from, to, isRange := strings.Cut(hours, "-")
	begin, err := time.Parse("15:04", from)
	if err != nil || !isRange {
		return wrong("no hours in it")
	}
	end, err := time.Parse("15:04", to)
	if err != nil {
		return wrong("no hour is " + to)
	}
	midnight := begin.Truncate(24 * time.Hour)
	s.from, s.to = begin.Sub(midnight), end.Sub(midnight)
	if s.to <= s.from {
		s.to += 24 * time.Hour
	}
	return s, nil
}

func weekday(name string) time.Weekday {
	for d := time.Sunday; d <= time.Saturday; d++ {
		if strings.EqualFold(name, d.String()[:3]) {
			return d
		}
	}
	return -1
}

// Opens returns when the window opens next, or now while it is open.
func (w Window) Opens(now time.Time) time.Time {
	s, err := w.parse()
	if err != nil { // empty
		return now
	}
	now = now.UTC()
	today := now.Truncate(24 * time.Hour)
	for day := -1; ; day++ { // yesterday's may still be open
		midnight := today.AddDate(0, 0, day)
		opens, closes := midnight.Add(s.from), midnight.Add(s.to)
		switch {
		case !slices.Contains(s.days, midnight.Weekday()) || !now.Before(closes):
		case now.Before(opens):
			return opens
		default:
			return now
		}
	}
}
