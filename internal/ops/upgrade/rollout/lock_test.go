package rollout

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/test/must"
)

// A second process waits until the first has ended.
func TestOneProcessDoesAMastersPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, said := t.TempDir(), 0
		say := func(string) { said++ }
		unlock, err := lockRollout(t.Context(), dir, say)
		if err != nil || said > 0 {
			t.Fatalf("nobody else is at work: %v; it waited %d times", err, said)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := lockRollout(short, dir, say); !errors.Is(err, context.DeadlineExceeded) || said != 1 {
			t.Errorf("beside the first: %v; it said %d times that it waits", err, said)
		}
		time.AfterFunc(time.Minute, unlock)
		again := must.Get(lockRollout(t.Context(), dir, say))(t)
		again()
	})
}
