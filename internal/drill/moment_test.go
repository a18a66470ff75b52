package drill

import (
	"strings"
	"testing"
	"time"
)

func TestMoment(t *testing.T) {
	now := time.Date(2026, 12, 31, 14, 0, 0, 0, time.FixedZone("east", 2*3600))
	for text, want := range map[string]string{
		"":                          "0001-01-01T00:00:00Z",
		"15:30":                     "2026-12-31T15:30:00+02:00",
		" 2:30 ":                    "2027-01-01T02:30:00+02:00",
		"14:00:05":                  "2026-12-31T14:00:05+02:00",
		"1d":                        "2027-01-01T14:00:00+02:00",
		"02:30 UTC":                 "2027-01-01T02:30:00Z",
		"2027-01-02 03:04":          "2027-01-02T03:04:00+02:00",
		"90s":                       "2026-12-31T14:01:30+02:00",
		"2027-01-02t03:04:05z":      "2027-01-02T03:04:05Z",
		"2026-12-31T13:00:00+02:00": "is in the past",
		"-1m":                       "is in the past",
		"200h":                      "more than 7 days",
		"25:00":                     "want one like",
		"tonight":                   "want one like",
	} {
		at, err := Moment(text, now)
		got := at.Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
