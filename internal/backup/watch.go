package backup

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/bounded"
)

// stallLimit is how long a download may deliver nothing, as in Amazon's tools.
const stallLimit = time.Minute

var errStalled = fmt.Errorf("no data for %v", stallLimit)

// Watch returns a reader of r that fails if r delivers nothing for a minute, or ctx ends, even if
// r hangs. Time that the caller spends between reads does not count.
func Watch(ctx context.Context, r io.ReadCloser) io.ReadCloser {
	return &watchedReader{ReadCloser: r, ctx: ctx, limit: stallLimit}
}

// interruptible is Watch without a time limit, for a pipe, whose writer may wait for a password.
func interruptible(ctx context.Context, r io.ReadCloser) io.ReadCloser {
	return &watchedReader{ReadCloser: r, ctx: ctx}
}

type watchedReader struct {
	io.ReadCloser
	ctx   context.Context
	limit time.Duration // 0: none

	buf  []byte // our own, because a read that was given up may still write to it
	rest []byte
	err  error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	if len(w.rest) == 0 && w.err == nil {
		w.fill()
	}
	if len(w.rest) == 0 {
		return 0, w.err
	}
	n := copy(p, w.rest)
	w.rest = w.rest[n:]
	return n, nil
}

func (w *watchedReader) fill() {
	if w.buf == nil {
		w.buf = make([]byte, 256<<10)
	}
	ctx := w.ctx
	if w.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, w.limit, errStalled)
		defer cancel()
	}
	w.rest, w.err = bounded.Call(ctx, func(context.Context) ([]byte, error) {
		n, err := w.ReadCloser.Read(w.buf)
		return w.buf[:n], err
	})
}
