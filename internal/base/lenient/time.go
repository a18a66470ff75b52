package lenient

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrNoTime is returned when a text has no known form of a time. Like all errors of Time, it continues a
// sentence that begins with the text.
var ErrNoTime = errors.New("is not a time")

// rewrites bring what programs print into the order DATE CLOCK ZONE.
var rewrites = []struct {
	from *regexp.Regexp
	to   string
}{
	{regexp.MustCompile(` UTC \(.*\)$`), " UTC"},                                         // hactl adds the local time
	{regexp.MustCompile(` M=[+-][\d.]+$`), ""},                                           // Go adds its monotonic clock
	{regexp.MustCompile(`^(?:MON|TUE|WED|THU|FRI|SAT|SUN),? ([^:]+ \d+:)`), "$1"},        // a weekday before a date
	{regexp.MustCompile(`^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)`), "$1-$2-$3 $4:$5:$6"}, // the names of backups
	{regexp.MustCompile(`^([A-Z]{3}) (\d\d?) (.*) (\d{4})\b`), "$2 $1 $4 $3"},            // date and git
}

var (
	timeParts = regexp.MustCompile(`^(?:([^:]*\d)[ T])?(\d\d?:[\d:.,]+(?: [AP]M)?) ?(?:([+-]\d\d):?(\d\d)?(?: [A-Z]{3,5}| [+-]\d+)?|(Z|[A-Z]{3,5}))?$`)
	dates     = []string{time.DateOnly, "2006/01/02", "2 Jan 2006", "Jan 2"}
	clocks    = []string{time.TimeOnly, "15:04", "3:04:05 PM", "3:04 PM"}
)

// Past reads what Ago or Time reads.
func Past(text string, now time.Time) (time.Time, error) {
	if d, ok := Ago(text); ok {
		return now.Add(-d), nil
	}
	if strings.HasSuffix(text, " ago") {
		return time.Time{}, errors.New("has no duration such as 90s, 10m or 1h30m")
	}
	return Time(text, now)
}

// Time reads a time as hactl, kubectl, date, the journal and logs print it, or @ and a Unix time. Without a zone it is in that of now,
// without a date it is today, and without a year it is the nearest such day. For a time that the clocks have
// skipped or repeated, Time returns an error together with a time near it.
func Time(text string, now time.Time) (time.Time, error) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if digits, isUnix := strings.CutPrefix(text, "@"); isUnix {
		n, _ := strconv.ParseInt(digits, 10, 64)
		if t, ok := Unix(n); ok {
			return t, nil
		}
	}
	for _, r := range rewrites {
		text = r.from.ReplaceAllString(text, r.to)
	}
	if _, isDate := parseAny(dates, text); isDate {
		return time.Time{}, errors.New("is a whole day: add the time, such as 00:00")
	}
	m := timeParts.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}, ErrNoTime
	}
	date, clock, hours, minutes, zone := m[1], m[2], m[3], m[4], m[5]
	switch {
	case zone == "Z" || zone == "UTC" || zone == "GMT":
		now, zone = now.UTC(), ""
	case hours != "":
		t, err := time.ParseInLocation("-0700", hours+cmp.Or(minutes, "00"), time.UTC)
		if err != nil {
			return time.Time{}, ErrNoTime
		}
		now = now.In(t.Location())
	}
	day, isDate := parseAny(dates, cmp.Or(date, now.Format(time.DateOnly)))
	t, isClock := parseAny(clocks, clock)
	year := cmp.Or(day.Year(), now.Year()+int(now.Month()-day.Month())/7)
	wall := time.Date(year, day.Month(), day.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
	if !isDate || !isClock || wall.Day() != day.Day() { // not every year has February 29
		return time.Time{}, ErrNoTime
	}
	return inZone(wall, now.Location(), zone)
}

// Unix returns the time that n means as seconds or milliseconds since 1970, if that time is in the years 2020 to 2099.
func Unix(n int64) (time.Time, bool) {
	for _, t := range []time.Time{time.Unix(n, 0), time.UnixMilli(n)} {
		if year := t.UTC().Year(); year >= 2020 && year < 2100 {
			return t, true
		}
	}
	return time.Time{}, false
}

func parseAny(layouts []string, text string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// inZone returns the moment at which the clocks of loc show wall, and have the abbreviation zone, unless that is
// empty. Abbreviations of other places are not read, because CST and IST have three meanings each.
func inZone(wall time.Time, loc *time.Location, zone string) (near time.Time, err error) {
	var found []time.Time
	for _, days := range []int{-1, 1} { // before and after a change of the clocks
		_, offset := wall.AddDate(0, 0, days).In(loc).Zone()
		near = wall.Add(-time.Duration(offset) * time.Second).In(loc)
		name, actual := near.Zone()
		if named := zone == "" || strings.EqualFold(zone, name); named && actual == offset {
			found = append(found, near)
		}
	}
	found = slices.CompactFunc(found, time.Time.Equal)
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) == 2:
		return near, errors.New("occurs twice, because the clocks are set back in that night: give it in UTC")
	case zone != "":
		return time.Time{}, fmt.Errorf("has the zone %s, which is not this machine's at that time: write its offset, such as +01:00", zone)
	}
	return near, errors.New("does not exist, because the clocks are set forward in that night: give it in UTC")
}
