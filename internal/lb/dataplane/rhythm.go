package dataplane

// Most clients of an API server send requests in a rhythm (leases, polls). So the client that
// has been quiet longest is often the one that is about to send its next request, which would
// fail if its connection were closed.

const (
	rhythmTicks  = 5   // shorter pauses between two requests do not count as a rhythm
	nearTicks    = 10  // a request may come this much too early or too late, or less if the rhythm is short
	stoppedTicks = 600 // a client that has been silent for a minute is not about to send a request
)

// noteRequest is called when the client sends something for the first time after the backend's last
// bytes.
func (c *conn) noteRequest(now int32) {
	c.turns = min(c.turns+1, openingTurns)
	if now-c.lastBytes() >= rhythmTicks {
		// Measure from request to request, so that a slow answer does not matter.
		c.rhythm = now - c.up.last
	}
}

// ticksUntilNextRequest estimates the ticks until the client's next request; 0: it may come at any moment. A
// client that is later than its rhythm may be late, or has stopped sending. One without a
// rhythm may be in its first pause. With choice, other connections can be closed instead, so
// both are left alone until they have been silent for so long that they have certainly stopped.
func (c *conn) ticksUntilNextRequest(now int32, choice bool) int32 {
	silent := now - c.up.last
	due := c.rhythm - silent
	mayHaveStopped := !choice || silent >= stoppedTicks
	switch {
	case due > 0 && due >= min(c.rhythm/3, nearTicks):
		return due
	case -due >= min(c.rhythm, nearTicks) && mayHaveStopped:
		return -due
	}
	return 0
}
