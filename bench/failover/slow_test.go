package main

import (
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
)

// Each letter is a second with three writes, from one before the failure to one after it. They are quick (.), slow (s),
// refused (f) or without an end (_), or only one of them is slow (o).
func TestWriting(t *testing.T) {
	const quick = 10 * time.Millisecond
	for story, want := range map[string]writing{
		"s.....s": {figure{quick.Seconds(), false}, figure{}},
		".ss.o..": {figure{quick.Seconds(), false}, figure{2, false}},
		".ss.s..": {figure{slowSync.Seconds(), false}, figure{4, false}},
		".sssss.": {figure{slowSync.Seconds(), false}, figure{5, true}},
		".fff...": {figure{answer.Seconds(), false}, figure{3, false}},
		"....._.": {figure{quick.Seconds(), false}, figure{5, true}},
	} {
		var l clientLog
		began := time.Unix(100, 0)
		for second, c := range story {
			for i := range 3 {
				r := load.Result{Stream: writes, Due: began.Add(time.Duration(second-1)*time.Second + time.Duration(i)*quick)}
				switch r.End = r.Due.Add(quick); {
				case c == '_':
					r.Stream = reads
				case c == 'f':
					r.Err = errors.New("refused")
				case c == 's', c == 'o' && i == 0:
					r.End = r.Due.Add(slowSync)
				}
				l.ended(r)
			}
		}
		if got := l.writing(began, 5*time.Second); got != want {
			t.Errorf("%s: %+v, want %+v", story, got, want)
		}
	}
}
