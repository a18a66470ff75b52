package logship

import (
	"encoding/json"
	"strconv"
	"time"
)

const (
	maxLine  = 256 << 10 // bytes; a longer one is truncated
	maxBytes = 1 << 20   // a batch is full after that many
	maxLines = 2000
)

// line is one entry of a log. Only the journal's have a unit and a severity.
type line struct {
	time                 time.Time
	text, unit, severity string
}

// batch is the lines of one request.
type batch struct {
	lines []line
	bytes int
	end   string // the position after the last line
}

func (b *batch) add(l line) {
	if len(l.text) > maxLine {
		l.text = l.text[:maxLine] + "…"
	}
	b.lines, b.bytes = append(b.lines, l), b.bytes+len(l.text)
}

func (b *batch) full() bool { return b.bytes >= maxBytes || len(b.lines) >= maxLines }

// The parts of OTLP's JSON encoding that are needed here.
type (
	object    = map[string]any
	attribute struct {
		Key   string `json:"key"`
		Value value  `json:"value"`
	}
	value struct {
		String string `json:"stringValue"`
	}
	record struct {
		Time       string      `json:"timeUnixNano"`
		Severity   string      `json:"severityText,omitempty"`
		Body       value       `json:"body"`
		Attributes []attribute `json:"attributes,omitempty"`
	}
)

// otlp returns the batch as an ExportLogsServiceRequest.
func (b *batch) otlp(master, source string) []byte {
	records := make([]record, len(b.lines))
	for i, l := range b.lines {
		records[i] = record{Time: strconv.FormatInt(max(l.time.UnixNano(), 0), 10), Severity: l.severity, Body: value{l.text}}
		if l.unit != "" {
			records[i].Attributes = []attribute{{"unit", value{l.unit}}}
		}
	}
	text, _ := json.Marshal(object{"resourceLogs": []object{{ // strings, slices and maps cannot fail
		"resource":  object{"attributes": []attribute{{"host.name", value{master}}, {"source", value{source}}}},
		"scopeLogs": []object{{"logRecords": records}},
	}}})
	return text
}
