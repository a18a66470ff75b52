package drill

import (
	"fmt"
	"strings"
	"time"
)

// farthest is how far in the future a drill may begin.
const farthest = 7 * 24 * time.Hour

// Moment returns the time that a user means: a time of day (the next one, in now's zone), a date and time as in
// RFC 3339, or a duration from now. An empty text gives the zero time.
func Moment(text string, now time.Time) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "" {
		return time.Time{}, nil
	}
	at, ok := moment(text, now.Round(0))
	switch {
	case !ok:
		return time.Time{}, fmt.Errorf("%q is not a time: want one like 02:30, 2027-01-31T02:30:00Z or 10m", text)
	case at.Before(now):
		return time.Time{}, fmt.Errorf("%s is in the past", text)
	case at.Sub(now) > farthest:
		return time.Time{}, fmt.Errorf("%s is more than 7 days from now", text)
	}
	return at, nil
}

func moment(text string, now time.Time) (time.Time, bool) {
	if d, err := time.ParseDuration(text); err == nil {
		return now.Add(d), true
	}
	if at, err := time.Parse(time.RFC3339, strings.ToUpper(text)); err == nil {
		return at, true
	}
	for _, layout := range []string{"15:04", time.TimeOnly} {
		clock, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		on := func(day int) time.Time {
			return time.Date(now.Year(), now.Month(), day, clock.Hour(), clock.Minute(), clock.Second(), 0, now.Location())
		}
		if at := on(now.Day()); !at.Before(now) {
			return at, true
		}
		return on(now.Day() + 1), true
	}
	return time.Time{}, false
}
