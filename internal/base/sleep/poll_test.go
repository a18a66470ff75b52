package sleep

import (
	"testing"
	"time"
)

func TestPollerBacksOffOnASlowMachine(t *testing.T) {
	const ms = time.Millisecond
	p := Poller{Every: 300 * ms}
	if got := p.pause(time.Minute); got != p.Every {
		t.Errorf("what the command did before it began to wait counts: %v", got)
	}
	p.used = time.Minute
	for computed, want := range map[time.Duration]time.Duration{10 * ms: 300 * ms, 150 * ms: 1500 * ms, time.Hour: maxPoll} {
		if got := p.pause(p.used + computed); got != want {
			t.Errorf("after %v of CPU time: %v, want %v", computed, got, want)
		}
	}
}
