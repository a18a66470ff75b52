package once

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// memory is a List that makes one mistake, at the item 5.
type memory struct {
	mistake string
	events  chan []string

	mu    sync.Mutex
	items []string
	deaf  bool
}

func (m *memory) Append(_ context.Context, item string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	makes := func(mistake string) bool { return item == "5" && m.mistake == mistake }
	if makes("it is lost") {
		return nil
	}
	if makes("it fails") {
		return errors.New("timeout")
	}
	m.deaf = m.deaf || makes("the watch hangs")
	m.items = append(m.items, item)
	if !m.deaf && !makes("an event is missing") {
		m.events <- slices.Clone(m.items)
	}
	if makes("it is applied twice") || makes("it fails, and is applied twice") {
		m.items = append(m.items, item)
	}
	if makes("it is applied twice") || makes("an event comes twice") {
		m.events <- slices.Clone(m.items)
	}
	if makes("it fails, and is applied") || makes("it fails, and is applied twice") {
		return errors.New("timeout")
	}
	return nil
}

func (m *memory) Read(context.Context) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.items), nil
}

func (m *memory) Watch(ctx context.Context, listed, changed func([]string)) {
	listed(nil)
	for {
		select {
		case items := <-m.events:
			changed(items)
		case <-ctx.Done():
			return
		}
	}
}

// The judge must be able to say no.
func TestMistakesAreNoticed(t *testing.T) {
	for mistake, want := range map[string]string{
		"": "", "it fails": "", "it fails, and is applied": "",
		"it is lost":                     "append 5 was acknowledged",
		"it is applied twice":            "append 5 was applied twice",
		"it fails, and is applied twice": "append 5 was applied twice",
		"an event is missing":            "and next 6 items",
		"an event comes twice":           "and next 5 items",
		"the watch hangs":                "the watcher saw 4 items",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c := Begin(ctx, time.Second, &memory{mistake: mistake, events: make(chan []string)})
			if err := c.Progress(ctx, 10); err != nil {
				t.Error(err)
			}
			if n, err := c.Judge(ctx); n < 10 || (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %d, %v; want %q", mistake, n, err, want)
			}
		})
	}
}
