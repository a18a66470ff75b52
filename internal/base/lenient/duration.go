package lenient

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	unitInWords  = regexp.MustCompile(`(\d) ?(?:(ms)|(s)(?:ec(?:ond)?s?)?|(m)(?:in(?:ute)?s?)?|(h)(?:(?:ou)?rs?)?|(d)(?:ays?)?|(w)(?:eeks?)?)`)
	betweenParts = regexp.MustCompile(`([a-z]) (\d)`)
	daysOrWeeks  = regexp.MustCompile(`[0-9.]+[dw]`)
)

// Duration is time.ParseDuration with the further units d, 24 hours, and w, seven days. Units may be
// words, as in "1 hour 30 min".
func Duration(text string) (time.Duration, error) {
	short := unitInWords.ReplaceAllString(betweenParts.ReplaceAllString(text, "$1$2"), "$1$2$3$4$5$6$7")
	d, err := time.ParseDuration(daysOrWeeks.ReplaceAllStringFunc(short, func(part string) string {
		n, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		if strings.HasSuffix(part, "w") {
			n *= 7
		}
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	}))
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration, as in 30s, 1h or 7d", text)
	}
	return d, nil
}

// Ago reads a duration that counts back from now, with or without the word "ago".
func Ago(text string) (d time.Duration, ok bool) {
	text = strings.Join(strings.Fields(text), " ")
	if before, found := strings.CutSuffix(strings.ToLower(text), " ago"); found {
		text = before
	}
	d, err := Duration(text)
	return d, err == nil && d >= 0
}
