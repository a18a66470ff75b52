package membership

import (
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
)

// diff shows the lines that differ, "-" for ours and "+" for theirs, each group after the nearest
// common line. Configurations are short, so a simple longest common subsequence is fast enough.
// Lines with unprintable characters are quoted.
func diff(ours, theirs string) string {
	a, b := strings.Split(strings.TrimRight(ours, "\n"), "\n"), strings.Split(strings.TrimRight(theirs, "\n"), "\n")
	// common[i][j] is the length of the longest common subsequence of a[i:] and b[j:].
	common := make([][]int, len(a)+1)
	for i := range common {
		common[i] = make([]int, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			} else {
				common[i][j] = max(common[i+1][j], common[i][j+1])
			}
		}
	}
	var out strings.Builder
	same, shown := "", true
	line := func(sign, text string) {
		if !shown {
			out.WriteString("  " + visible(same) + "\n")
			shown = true
		}
		out.WriteString(sign + " " + visible(text) + "\n")
	}
	i, j := 0, 0
	for i < len(a) || j < len(b) {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			same, shown = a[i], false
			i, j = i+1, j+1
		case j == len(b) || i < len(a) && common[i+1][j] >= common[i][j+1]:
			line("-", a[i])
			i++
		default:
			line("+", b[j])
			j++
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
