package lb

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

func TestStatusWaitsForNews(t *testing.T) {
	ca, s := three(t)
	socket := filepath.Join(t.TempDir(), "s")
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), AdminSocket: socket, Check: Check{Kind: CheckNone}})
	r.untilReady("a", "b")
	client := NewClient(socket)
	known := must.Get(client.StatusAfter(t.Context(), time.Time{}))(t)

	ctx, cancel := context.WithTimeout(t.Context(), tickEvery*3/2) // probes and the control loop are no news
	defer cancel()
	if _, err := client.StatusAfter(ctx, known.Changed); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("without a change: %v", err)
	}

	time.AfterFunc(50*time.Millisecond, func() { _ = r.Drain("a") })
	for _, when := range []string{"before the change", "after it"} {
		ctx, cancel := context.WithTimeout(t.Context(), longPollTimeout*2/3)
		got, err := client.StatusAfter(ctx, known.Changed)
		cancel()
		if err != nil || !got.Backends[0].Drained || got.Changed.Equal(known.Changed) {
			t.Errorf("asked %s: %+v, %v", when, got, err)
		}
	}
}
