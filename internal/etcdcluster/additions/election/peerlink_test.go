package election

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// muteProcess never answers, so only its pulse is asked for.
type muteProcess struct{ process }

func (muteProcess) pingTiming() (every, within time.Duration, changed <-chan struct{}) {
	return linkPing, linkPing, nil
}

// A proxy in front of a stopped member accepts each connection, and closes it.
func TestALinkThatIsAlwaysClosedBacksOff(t *testing.T) {
	var attempts atomic.Int32
	peer := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		attempts.Add(1)
		panic(http.ErrAbortHandler)
	}))
	defer peer.Close()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		peerLink{url: peer.URL, process: muteProcess{}}.run(ctx)
	})
	if got := attempts.Load(); got != 15 {
		t.Errorf("%d attempts in a second, want 15: after pauses of 2, 4, … 64 ms, and then of 100 ms", got)
	}
}
