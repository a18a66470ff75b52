// Package page puts a benchmark's table into a page of the docs.
package page

import (
	"fmt"
	"os"
	"strings"
)

// TableEnds is the line after a table.
const TableEnds = "<!-- end -->\n"

// ReplaceTable replaces the text of file between the line first and TableEnds.
func ReplaceTable(file, first, table string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, rest, begins := strings.Cut(string(text), first)
	_, after, ends := strings.Cut(rest, TableEnds)
	if !begins || !ends {
		return fmt.Errorf("%s: want the lines %q and %q around its table", file, strings.TrimSpace(first), strings.TrimSpace(TableEnds))
	}
	return os.WriteFile(file, []byte(before+first+table+TableEnds+after), 0o644)
}
