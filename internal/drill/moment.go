package drill

import (
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/lenient"
)

// maxStartDelay is how far in the future a drill may begin.
const maxStartDelay = 7 * 24 * time.Hour

// Moment returns the time that a user means: a time of day (the next one, in now's zone), a date and time (see
// lenient.Time), or a duration from now. An empty text gives the zero time.
func Moment(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return time.Time{}, nil
	}
	at, err := moment(text, now.Round(0))
	switch {
	case err != nil:
		return time.Time{}, fmt.Errorf("%q %w; want one like 02:30, 2027-01-31T02:30:00Z or 10m", text, err)
	case at.Before(now):
		return time.Time{}, fmt.Errorf("%s is in the past", text)
	case at.Sub(now) > maxStartDelay:
		return time.Time{}, fmt.Errorf("%s is more than 7 days from now", text)
	}
	return at, nil
}

func moment(text string, now time.Time) (time.Time, error) {
	if d, err := lenient.Duration(text); err == nil {
		return now.Add(d), nil
	}
	if at, err := lenient.Time(text, now); !at.Before(now) {
		return at, err
	}
	return lenient.Time(text, now.AddDate(0, 0, 1))
}
