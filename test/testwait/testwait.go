// Package testwait makes tests wait for something outside the process, and reports the last error
// if it does not happen in time.
package testwait

import (
	"errors"
	"testing"
	"time"
)

// For calls f until it returns nil. After timeout it ends the test with f's last error. what
// completes the sentence "waiting for …".
func For(tb testing.TB, what string, timeout time.Duration, f func() error) {
	tb.Helper()
	began, pause := time.Now(), 5*time.Millisecond
	var last error
	for {
		asked := time.Now()
		err := f()
		if err == nil {
			if took := time.Since(began); took > 5*time.Second && last != nil {
				tb.Logf("measure: waiting for %s: %.0fs, in the end because of %.200q", what, took.Seconds(), last)
			}
			return
		}
		last = err
		if time.Since(began) > timeout {
			tb.Fatalf("waiting for %s: still not after %v: %v", what, timeout, err)
		}
		// A costly question is asked less often in a long wait, or it would slow down what is awaited.
		time.Sleep(max(pause, min(4*time.Since(asked), time.Since(began)/5, 2*time.Second)))
		pause = min(2*pause, 200*time.Millisecond)
	}
}

// Until is For with a condition that has nothing to say about why it does not hold.
func Until(tb testing.TB, what string, timeout time.Duration, holds func() bool) {
	tb.Helper()
	For(tb, what, timeout, func() error {
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
}
