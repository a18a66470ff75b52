package logship

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"time"
)

// readLimit is how long journalctl may take for one batch.
const readLimit = time.Minute

// severities are the names of syslog's priorities, as journalctl's --priority spells them.
var severities = map[field]string{"0": "emerg", "1": "alert", "2": "crit", "3": "err", "4": "warning", "5": "notice", "6": "info", "7": "debug"}

// Journal is the machine's whole journal, starting an hour before the first read. Its positions are cursors.
func Journal() Source { return Source{"journal", readJournal} }

func readJournal(ctx context.Context, from string, b *batch) error {
	// --after-cursor would skip an entry even if the cursor's own is gone.
	start := "--cursor=" + from
	if from == "" {
		start = "--since=-1h"
	}
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "journalctl", "--no-pager", "--quiet", "--all", "--output=json",
		"--output-fields=MESSAGE,PRIORITY,UNIT,_SYSTEMD_UNIT,SYSLOG_IDENTIFIER", start)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	unreadable := decodeJournal(out, from, b)
	if unreadable != nil || b.full() {
		cancel()
	}
	// Lines before a failure count: journalctl also fails at a damaged entry.
	if err := errors.Join(unreadable, cmd.Wait()); err != nil && len(b.lines) == 0 {
		return fmt.Errorf("journalctl: %w: %.200s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return nil
}

// decodeJournal adds the entries in journalctl's output to b, except the one whose cursor is sent.
func decodeJournal(r io.Reader, sent string, b *batch) error {
	for dec := json.NewDecoder(r); !b.full(); {
		var e struct {
			Cursor     field `json:"__CURSOR"`
			Time       field `json:"__REALTIME_TIMESTAMP"` // microseconds
			Message    field `json:"MESSAGE"`
			Priority   field `json:"PRIORITY"`
			About      field `json:"UNIT"` // in systemd's own messages
			Unit       field `json:"_SYSTEMD_UNIT"`
			Identifier field `json:"SYSLOG_IDENTIFIER"`
		}
		switch err := dec.Decode(&e); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case string(e.Cursor) == sent:
			continue
		}
		micros, _ := strconv.ParseInt(string(e.Time), 10, 64) // 0 makes the store use its own clock
		b.add(line{time.UnixMicro(micros), string(e.Message), string(cmp.Or(e.About, e.Unit, e.Identifier)), severities[e.Priority]})
		b.end = string(e.Cursor)
	}
	return nil
}

// field is a value in journalctl's JSON: a string, an array of bytes if it is not printable, or an
// array of either if the entry has the field more than once.
type field string

// UnmarshalJSON takes the first of several values.
func (f *field) UnmarshalJSON(text []byte) error {
	if !bytes.HasPrefix(text, []byte("[")) {
		return json.Unmarshal(text, (*string)(f))
	}
	var raw []byte
	if json.Unmarshal(text, &raw) == nil {
		*f = field(raw)
		return nil
	}
	var several [1]field
	err := json.Unmarshal(text, &several)
	*f = several[0]
	return err
}
