package lenient

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/hactl/hactl/test/must"
)

var times = map[string][]string{
	"2025-12-29T13:02:11Z": {
		"2025-12-29 14:02:11", " 2025-12-29\u00a0 14:02:11 cet\r\n", "2025-12-29t13:02:11z", "20251229T130211Z", "2025-12-29T13:02:11.000Z",
		"2025-12-29 13:02:11 UTC (14:02:11 CET)", "2025-12-29T14:02:11+0100", "2025-12-29 18:47:11 +05:45", "2025-12-29 09:32:11-03:30",
		"Mon, 29 Dec 2025 14:02:11 +0100", "Mon, 29 Dec 2025 13:02:11 GMT", "Mon 2025-12-29 14:02:11 CET", "Dec 29 14:02:11", "2025/12/29 14:02:11",
		"2025-12-29 08:02:11 -0500 EST m=+0.01", "2025-12-29 10:02:11 -0300 -03", "Mon Dec 29 14:02:11 CET 2025", "Mon Dec 29 01:02:11 PM UTC 2025",
		"Mon Dec 29 15:02:11 2025 +0200",
	},
	"2025-12-29T13:02:11.017Z": {"2025-12-29 14:02:11.017+01", "2025-12-29 14:02:11,017", "20251229T130211.017Z"},
	"2026-01-01T23:20:00Z":     {"10m", "10M AGO", "10 minutes ago", "9 min 60 sec", "0:20", "23:20 UTC", "18:20 -05", "2026-01-01 23:20Z", "Jan  2 00:20"},
	"2025-12-24T22:30:00Z":     {"1 week 1 day 1 hour ago", "8d1h"},
	"2025-10-26T00:30:00Z":     {"2025-10-26 02:30 CEST"},
	"2025-10-26T01:30:00Z":     {"2025-10-26 02:30 CET"},
	"2025-03-30T01:00:00Z":     {"2025-03-30 03:00"},
	"occurs twice":             {"2025-10-26 02:30"},
	"does not exist":           {"2025-03-30 02:30"},
	"has the zone":             {"2025-12-29 14:02 CST", "2025-07-01 14:02 CET"},
	"is a whole day":           {"2025-12-29"},
	"has no duration":          {"1 month ago", "1 5m ago", "-1m ago", "1m s ago"},
	"is not a time":            {"", "1M", "01/02/2025 14:02", "Mon 15:04 UTC", "14:02 (UTC)", "14:02 GMT+1", "14:02 +99", "25:00", "Feb 29 10:00"},
}

func TestTimesAsProgramsPrintThem(t *testing.T) {
	berlin := must.Get(time.LoadLocation("Europe/Berlin"))(t)
	for want, texts := range times {
		for _, text := range texts {
			at, err := Past(text, time.Date(2026, 1, 2, 0, 30, 0, 0, berlin))
			got := at.UTC().Format(time.RFC3339Nano)
			if err != nil {
				got = err.Error()
			}
			if !strings.HasPrefix(got, want) {
				t.Errorf("%q: %s, want %s", text, got, want)
			}
		}
	}
}

// What Go reads keeps its meaning.
func FuzzTime(f *testing.F) {
	for _, texts := range times {
		f.Add(texts[0])
	}
	f.Add("2025-12-29T14:02:11.5-00:30")
	f.Add("1m5ms")
	f.Fuzz(func(t *testing.T, text string) {
		now := time.Unix(1e9, 0)
		got, _ := Past(text, now)
		if want, err := time.Parse(time.RFC3339, text); err == nil && want.Year() > 0 && !got.Equal(want) {
			t.Errorf("%q is %v", text, got)
		}
		if want, err := time.ParseDuration(text); err == nil && want >= 0 && now.Sub(got) != want {
			t.Errorf("%q is %v", text, now.Sub(got))
		}
	})
}
