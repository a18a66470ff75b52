package egress

import (
	"context"
	"errors"
	"io"
	"time"
)

// attempt opens a connection. It gives up when ctx ends, which does not affect one that it has returned.
type attempt func(ctx context.Context) (io.ReadWriteCloser, error)

// quickTries is how many attempts of a race may follow a failure without a pause: one for each tunnel.
const quickTries = maxTunnels + 1

// errNoAnswer is returned if no attempt of a race has ended in time.
var errNoAnswer = errors.New("no answer")

// race returns the first connection that an attempt opens, and closes any other. It begins another
// attempt when one has failed, and after each pause, which grows. It returns the last error when no
// attempt is left, or ctx ends.
func race(ctx context.Context, pause time.Duration, try attempt) (io.ReadWriteCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn io.ReadWriteCloser
		err  error
	}
	results := make(chan result)
	begun, failed, last := 0, 0, errNoAnswer
	begin := func() {
		begun++
		go func() {
			conn, err := try(ctx)
			select {
			case results <- result{conn, err}:
			case <-ctx.Done():
				if err == nil {
					_ = conn.Close()
				}
			}
		}()
	}
	next := time.NewTimer(pause)
	defer next.Stop()
	for begin(); failed < begun; {
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			if ctx.Err() != nil {
				return nil, last
			}
			failed, last = failed+1, r.err
			if begun < quickTries {
				begin()
			}
		case <-next.C:
			begin()
			pause += pause / 5
			next.Reset(pause)
		case <-ctx.Done():
			return nil, last
		}
	}
	return nil, last
}
