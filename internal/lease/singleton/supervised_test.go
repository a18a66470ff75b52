package singleton

import (
	"errors"
	"os"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// One order that fails is the last one, and the command is killed at the deadline before it. So only a full
// pipe may fail it, and not a pause of podmaster, for which a limit in the past stands here.
func TestAnOrderOnlyFailsIfThePipeIsFull(t *testing.T) {
	r, w, err := os.Pipe()
	must.Do(t, err)
	defer r.Close()
	defer w.Close()
	written := 0
	for ; err == nil; written++ {
		err = writeWithin(w, []byte(`{"deadline":1234567890}`), -pipeWriteTimeout)
	}
	if written < 100 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("order %d: %v", written, err)
	}
}
