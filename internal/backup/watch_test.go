package backup

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// Neither a slow sender nor a slow reader is a stall, and a pipe may be silent until Ctrl-C.
func TestWatchWaitsForWhatIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := io.Pipe()
		go func() {
			for range 5 {
				time.Sleep(stallLimit - time.Second)
				_, _ = to.Write([]byte("x"))
			}
			_ = to.Close()
		}()
		r := Watch(t.Context(), from)
		time.Sleep(time.Hour)
		if got, err := io.ReadAll(r); err != nil || string(got) != "xxxxx" {
			t.Errorf("read %q, %v", got, err)
		}

		silent, _ := io.Pipe()
		defer silent.Close()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Hour, cancel)
		r, err := OpenAny(ctx, "-", silent, Options{})
		if err == nil {
			_, err = io.ReadAll(r)
		}
		if !errors.Is(err, context.Canceled) {
			t.Errorf("a silent pipe: %v", err)
		}
	})
}
