package event

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/hactl/hactl/internal/base/plain"
)

// longResult is the longest result that is printed in its own column. A longer one is an error
// message: it goes into the last column, where it does not push others out of sight.
const longResult = 20

// Table writes events as a table, with or without its header.
func Table(w io.Writer, events []Event, head bool) error {
	var rows plain.Rows
	if head {
		rows.Add("TIME", "MASTER", "BY", "UNIT", "ACTION", "REASON", "RESULT", "DETAIL")
	}
	for _, ev := range events {
		result, detail := ev.Result, ev.Detail
		if utf8.RuneCountInString(result) > longResult {
			result, detail = "failed", strings.TrimPrefix(detail+": "+result, ": ")
		}
		result = plain.OrDash(result)
		if ev.Took > 0 {
			result += fmt.Sprintf(" after %.1fs", ev.Took)
		}
		rows.Add(ev.Time.UTC().Format("2006-01-02T15:04:05.000Z"), ev.Master, cmp.Or(ev.By, ev.Source, "-"),
			ev.Unit, ev.Action, plain.OrDash(ev.Reason), result, plain.OrDash(detail))
	}
	return plain.Table(w, rows)
}
