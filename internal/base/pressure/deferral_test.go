package pressure

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
)

func TestOptionalWorkWaitsButNotForEver(t *testing.T) {
	var why error
	d := Deferral{Busy: func(context.Context) error { return why }, Logger: logging.Discard()}
	busy, began := errors.New("busy"), time.Now()
	for _, c := range []struct {
		minute     time.Duration
		why        error
		due, waits bool
	}{
		{0, nil, true, false},
		{1, busy, true, true},
		{60, busy, true, true},
		{61, busy, true, false}, // it has waited for an hour
		{62, busy, true, true},  // and the next one waits again
		{63, busy, false, false},
		{200, busy, true, true}, // the time in which nothing was due does not count
		{201, nil, true, true},  // a calm moment is not enough
		{202, busy, true, true},
		{204, nil, true, true},
		{205, nil, true, false},
		{206, nil, true, false},
	} {
		if why = c.why; d.Waits(t.Context(), c.due, began.Add(c.minute*time.Minute)) != c.waits {
			t.Errorf("minute %d: waits: %v", c.minute, !c.waits)
		}
	}
}
