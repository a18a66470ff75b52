package rendezvous

import (
	"errors"
	"testing"
)

func TestBlocked(t *testing.T) {
	const join = "1 error occurred:\n\t* Failed to join 10.0.0.9:7947: "
	for text, want := range map[string]bool{
		join + "dial tcp 10.0.0.9:7947: i/o timeout":                          true,
		join + "dial tcp 10.0.0.9:7947: connect: no route to host":            true,
		join + "dial tcp 10.0.0.9:7947: connect: connection refused":          false,
		join + "read tcp 10.0.0.1:5->10.0.0.9:7947: connection reset by peer": false,
		join + "EOF": false,
	} {
		if got := blocked(errors.New(text)); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}
