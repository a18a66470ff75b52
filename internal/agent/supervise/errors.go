package supervise

import (
	"context"
	"errors"
	"strings"
)

// ErrDone is returned by a service whose work is finished. The Group continues without it.
var ErrDone = errors.New("done")

// StuckError names the services that did not return within their StopTimeout. Their goroutines
// are still running, so the process should exit.
type StuckError struct {
	Names []string // in the order in which they were told to stop
}

func (e *StuckError) Error() string {
	return "did not stop in time: " + strings.Join(e.Names, ", ")
}

// stopped reports whether err is nil, or only says that the context ended.
func stopped(err error) bool {
	return err == nil || errors.Is(err, context.Canceled)
}
