package postgres

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestARestoreMayOnlyTakeBackTheRowsAfterItsInstant(t *testing.T) {
	var rows []row
	for n := range int64(5) {
		rows = append(rows, row{number: n + 1, noted: time.Unix(10*(n+1), 0)})
	}
	instant := time.Unix(25, 0)
	for _, c := range []struct {
		missing []int64
		want    string
	}{
		{nil, "5 <nil>"},
		{[]int64{5, 3, 4}, "2 <nil>"},
		{[]int64{3, 5}, "a gap: row 3 of 5"},
		{[]int64{2, 3, 4, 5}, "acknowledged 5s before"},
	} {
		if got := fmt.Sprint(prefix(rows, c.missing, instant)); !strings.Contains(got, c.want) {
			t.Errorf("without %v: got %s, want %s", c.missing, got, c.want)
		}
	}
}
