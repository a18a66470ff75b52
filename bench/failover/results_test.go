package main

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

// some returns what a reader noticed in n repeats, each a second longer than the one before. The last one
// had not ended when nobody waited any longer.
func some(n int) (all []sample) {
	f := failures()[1]
	for i := range n {
		all = append(all, sample{Plane: ours, Failure: f.name, Read: time.Duration(i+1) * time.Second, Sent: 100, Failed: i})
	}
	all[n-1].Unserved = []string{"reader"}
	return all
}

func TestTables(t *testing.T) {
	all := some(3)
	if table := wholeTable(all); !strings.Contains(table, "| hactl | 3 | 2.00 / > 3.00 / > 3.00 | 0.00 / 0.00 / 0.00 |") || !strings.Contains(table, "| 3 of 300 |") {
		t.Errorf("the table is\n%s", table)
	}
	if table := summaryTable(all); !strings.Contains(table, "| 2.00 (> 3.00) | – | 0.00 (0.00) | – | 1 (2) | – |") {
		t.Errorf("the summary is\n%s", table)
	}
}

func TestPictureIsXML(t *testing.T) {
	svg := string(picture(some(3)))
	if n := strings.Count(svg, "<circle"); n != 3 {
		t.Errorf("%d dots, want 3", n)
	}
	for d := xml.NewDecoder(strings.NewReader(svg)); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatalf("%v in\n%s", err, svg)
		}
	}
}

func TestOtherClientsHaveRowsOfTheirOwn(t *testing.T) {
	f := failures()[1]
	usual := sample{Plane: ours, Failure: f.name, setting: options{writes: usualWrites}.setting(), Sent: 100}
	more := sample{Plane: ours, Failure: f.name, setting: options{writes: 500}.setting(), Sent: 500, Failed: 7}
	if got, want := summaryTable([]sample{usual, more}), summaryTable([]sample{usual}); got != want || !strings.Contains(got, "| 0 (0) |") {
		t.Errorf("the summary is\n%s\nwant\n%s", got, want)
	}
	if got := wholeTable([]sample{usual, more}); !strings.Contains(got, f.name+", 500 writes a second") || !strings.Contains(got, "0 of 100") {
		t.Errorf("got\n%s", got)
	}
}
