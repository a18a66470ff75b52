package membership

import (
	"strconv"
	"strings"

	unified "github.com/rogpeppe/go-internal/diff"

	"github.com/hactl/hactl/internal/base/plain"
)

// diff shows the lines that differ, "-" for ours and "+" for theirs, each group after the nearest
// common line. Lines with unprintable characters are quoted.
func diff(ours, theirs string) string {
	text := func(s string) []byte { return []byte(strings.TrimRight(s, "\n") + "\n") }
	patch := string(unified.Diff("", text(ours), "", text(theirs)))
	var out strings.Builder
	common := ""
	for line := range strings.Lines(patch[strings.Index(patch, "\n@@")+1:]) {
		shown := line[:1] + " " + visible(line[1:len(line)-1]) + "\n"
		switch line[0] {
		case ' ':
			common = shown
		case '-', '+':
			out.WriteString(common + shown)
			common = ""
		}
	}
	return out.String()
}

func visible(line string) string {
	if plain.Line(line) != line {
		return strconv.Quote(line)
	}
	return line
}
