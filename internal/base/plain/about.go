package plain

import (
	"fmt"
	"time"
)

// About formats a duration for people, in a single unit.
func About(d time.Duration) string {
	unit := func(n int, name string) string {
		if n == 1 {
			return "1 " + name
		}
		return fmt.Sprintf("%d %ss", n, name)
	}
	switch {
	case d < 100*time.Minute:
		return unit(int(d.Round(time.Minute).Minutes()), "minute")
	case d < 36*time.Hour:
		return unit(int(d.Round(time.Hour).Hours()), "hour")
	default:
		return unit(int(d.Round(24*time.Hour).Hours()/24), "day")
	}
}
