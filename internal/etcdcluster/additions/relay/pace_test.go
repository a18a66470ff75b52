package relay

import (
	"testing"
	"time"
)

func TestRefusalsSlowDownWhileTheyLast(t *testing.T) {
	var p pacer
	now := time.Now()
	for range 2 { // the second outage begins without a delay again
		for i := range time.Duration(30) {
			now = now.Add(time.Second)
			if got, want := p.delay(now), min(i, 10)*100*time.Millisecond; got != want {
				t.Errorf("after %d s: %v, want %v", i, got, want)
			}
		}
		now = now.Add(2 * time.Second)
	}
}
