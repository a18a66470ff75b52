package linear

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/lease/history"
)

// Tail reads a history file, even while it grows.
type Tail struct {
	Name string // the file's; a missing file counts as empty
	// Ahead is how much the recorder's clock is ahead of the other machines'. It is subtracted.
	Ahead time.Duration

	off  int64
	open map[key]history.Op
}

type key struct {
	run string
	n   int64
}

// Next returns the calls that were answered since the last Next, in the order of their answers.
func (t *Tail) Next() ([]history.Op, error) {
	data, err := t.more()
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	if t.open == nil {
		t.open = map[key]history.Op{}
	}
	var out []history.Op
	for {
		text, rest, whole := bytes.Cut(data, []byte("\n"))
		if !whole { // the last line is not complete yet
			return out, nil
		}
		var l history.Line
		if err := json.Unmarshal(text, &l); err != nil {
			return nil, fmt.Errorf("history: %s at byte %d: %w", t.Name, t.off, err)
		}
		data, t.off = rest, t.off+int64(len(text))+1
		l.At -= t.Ahead
		k := key{l.Run, l.N}
		op := t.open[k]
		add(&op, l)
		if l.Done {
			delete(t.open, k)
			out = append(out, op)
		} else {
			t.open[k] = op
		}
	}
}

// Open returns the calls that were not answered, in the order in which they began.
func (t *Tail) Open() []history.Op {
	return slices.SortedFunc(maps.Values(t.open), func(a, b history.Op) int { return cmp.Or(cmp.Compare(a.Call, b.Call), cmp.Compare(a.N, b.N)) })
}

// more reads what was appended to the file.
func (t *Tail) more() ([]byte, error) {
	f, err := os.Open(t.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Seek(t.off, io.SeekStart); err != nil {
		return nil, err
	}
	return io.ReadAll(f)
}

// add sets those fields of o that a line contains.
func add(o *history.Op, l history.Line) {
	o.Who, o.Run, o.N, o.Kind = l.Who, l.Run, l.N, l.Kind
	if l.Token != 0 {
		o.Token = l.Token
	}
	if !l.Done {
		o.Call, o.ID, o.ValidFor = l.At, l.ID, l.Valid
		if l.Seen != nil {
			o.Seen = *l.Seen
		}
		return
	}
	o.Return, o.Answer, o.Err = l.At, l.Answer, l.Err
	if l.Got != nil {
		o.Got = *l.Got
	}
}
