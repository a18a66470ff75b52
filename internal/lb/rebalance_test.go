package lb

import (
	"crypto/tls"
	"testing"
	"time"
)

// If connections cannot be closed in one second, because their clients are about to send
// something, they can be closed in the following seconds.
func TestRebalancingMakesUpForWhatItSpared(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Rebalance: 0.01, SlowStart: -1, Source: sourceOf(s[0], s[1])})
	r.until("a", "ready")
	s[1].kill()
	r.until("b", "ejected")
	for range 4 { // a connection without its first request would not be closed
		c, err := tls.Dial("tcp", r.addr, &tls.Config{RootCAs: ca.pool(), ServerName: "kubernetes"})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	if owed := r.rebalance(time.Now(), 2*time.Second); owed != 0 {
		t.Errorf("%v are owed to nobody", owed)
	}
	s[1].start()
	r.until("b", "ready")
	for since, want := range map[time.Duration]time.Duration{2 * time.Second: 2 * time.Second, time.Hour: maxRebalanceBacklog} {
		if owed := r.rebalance(time.Now(), since); owed != want {
			t.Errorf("after %v without an end %v are owed, want %v", since, owed, want)
		}
	}
}
