package support

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// ErrSlow is returned, wrapped, if a master may have more than it has sent in time.
var ErrSlow = errors.New("too slow")

// Open requests a path from a master's agent.
type Open func(ctx context.Context, path string) (io.ReadCloser, error)

// Fetch returns the answer for path, or as much of it as came. That may take any time, as long as
// the agent never is silent for longer than timeout.
func Fetch(ctx context.Context, open Open, path string, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w: nothing came for %v", ErrSlow, timeout)) })
	defer silence.Stop()
	var text bytes.Buffer
	answer, err := open(ctx, path)
	if err == nil {
		defer answer.Close()
		if _, err = io.Copy(progress{&text, func() { silence.Reset(timeout) }}, answer); err != nil {
			err = fmt.Errorf("%w, or it has failed: the answer broke off: %w", ErrSlow, err)
		}
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return text.Bytes(), err
}

// progress calls made for each write.
type progress struct {
	to   io.Writer
	made func()
}

func (p progress) Write(b []byte) (int, error) {
	p.made()
	return p.to.Write(b)
}

// FetchPart returns a master's part, or the files of it that came. It removes secrets once more:
// the agent may be of an older release, which knows fewer.
func FetchPart(ctx context.Context, open Open, timeout time.Duration, clean Scrubber) ([]File, error) {
	text, err := Fetch(ctx, open, Path, timeout)
	files, readErr := ReadPart(bytes.NewReader(text))
	for i := range files {
		files[i].Text = clean.Clean(files[i].Text)
	}
	if err != nil {
		return files, err
	}
	return files, readErr
}

// checkWhole returns ErrSlow, wrapped, if the master has given up on one of the files.
func checkWhole(files []File) error {
	var late []string
	for _, f := range files {
		if bytes.HasSuffix(f.Text, []byte(unreadable(ErrSlow))) {
			late = append(late, f.Name)
		}
	}
	if len(late) > 0 {
		return fmt.Errorf("%w: journalctl did not finish %s", ErrSlow, strings.Join(late, ", "))
	}
	return nil
}
