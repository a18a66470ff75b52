package support

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// sending is an agent that sends five files with these contents, a pause apart, and then ends its
// answer with end.
func sending(text string, pause time.Duration, end error) Open {
	return func(ctx context.Context, _ string) (io.ReadCloser, error) {
		r, w := io.Pipe()
		go func() {
			out := tar.NewWriter(w)
			for i := range 5 {
				_ = errors.Join(addFile(out, fmt.Sprint("m2/log/", i), []byte(text)), out.Flush())
				select {
				case <-time.After(pause):
				case <-ctx.Done():
					w.CloseWithError(ctx.Err())
					return
				}
			}
			w.CloseWithError(end)
		}()
		return r, nil
	}
}

func TestASlowMasterIsWaitedForOrReported(t *testing.T) {
	const text = "--secret-key=abc"
	for name, c := range map[string]struct {
		open  Open
		files int
		err   error
	}{
		"slow":             {sending(text, 50*time.Second, nil), 5, nil},
		"it falls silent":  {sending(text, time.Hour, nil), 1, ErrSlow},
		"it breaks off":    {sending(text, time.Second, io.ErrUnexpectedEOF), 5, ErrSlow},
		"it gives up":      {sending(text+unreadable(ErrSlow), time.Second, nil), 5, ErrSlow},
		"it never answers": {func(ctx context.Context, _ string) (io.ReadCloser, error) { <-ctx.Done(); return nil, ctx.Err() }, 0, ErrSlow},
		"it is down":       {func(context.Context, string) (io.ReadCloser, error) { return nil, syscall.ECONNREFUSED }, 0, syscall.ECONNREFUSED},
	} {
		synctest.Test(t, func(t *testing.T) {
			files, err := FetchPart(t.Context(), c.open, time.Minute, Scrubber{})
			if len(files) != c.files || !errors.Is(err, c.err) {
				t.Errorf("%s: %d files, %v; want %d, %v", name, len(files), err, c.files, c.err)
			}
			for _, f := range files {
				if strings.Contains(string(f.Text), "abc") {
					t.Errorf("%s: what an older agent lets pass stays: %s", name, f.Text)
				}
			}
		})
	}
}
