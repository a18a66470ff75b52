package singleton

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

// Table writes one row for each singleton.
func Table(w io.Writer, infos []etcdlock.Info, now time.Time) error {
	var rows plain.Rows
	rows.Add("NAME", "HOLDER", "TOKEN", "SINCE", "WAITING", "NOTE")
	for _, i := range infos {
		var waiting []string
		for _, c := range i.Waiting {
			waiting = append(waiting, c.Name)
		}
		since := "-"
		if !i.Since.IsZero() {
			since = now.Sub(i.Since).Truncate(time.Second).String()
		}
		rows.Add(i.Name, plain.OrDash(i.Holder), i.Token, since, plain.OrDash(strings.Join(waiting, ",")), plain.OrDash(note(i, now)))
	}
	return plain.Table(w, rows)
}

func note(i etcdlock.Info, now time.Time) string {
	var notes []string
	if i.Unreadable != "" {
		notes = append(notes, "its record cannot be read: "+i.Unreadable)
	}
	if i.Paused {
		notes = append(notes, "paused")
	}
	if i.MoveTo != "" {
		notes = append(notes, "moving to "+i.MoveTo)
	}
	if age := now.Sub(i.Renewed); i.Holder != "" && age > i.TTL {
		notes = append(notes, fmt.Sprintf("not renewed for %v", age.Truncate(time.Second)))
	}
	if i.Holder == "" && i.Last != "" {
		last := "last held by " + i.Last
		saidAlready := i.Ended == "paused" && i.Paused
		if i.Ended != "" && !saidAlready {
			last += ", " + i.Ended
		}
		notes = append(notes, last)
	}
	return strings.Join(notes, "; ")
}
