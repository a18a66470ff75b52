package mirror

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// A file is read in chunks, and the pages that differ are written.
	chunk, page = 256 << 10, 4 << 10
	// cloneStep bounds how long a reflink locks out the file's writers: each changed page in it takes some 50 µs.
	cloneStep = 4 << 20
	// While the writers run, each paceEvery bytes go to the disk before more are written, so that their own syncs do not wait behind ours.
	paceEvery = 32 << 20
)

// content makes to equal to from, step by step. It skips the holes that both files have.
func (c *copier) content(ctx context.Context, to, from *os.File) error {
	size, err := sizeAfterWrites(from)
	if err != nil {
		return err
	}
	if err := errors.Join(to.Truncate(size), c.flush(ctx, from, size)); err != nil {
		return err
	}
	cloning := c.reflinks // a single file may lack them, such as one that btrfs does not copy on write
	for at := int64(0); at < size && ctx.Err() == nil; at = nextData(at, from, to) {
		if cloning && c.clone(ctx, to, from, at) == nil {
			at += cloneStep
			continue
		}
		cloning = false
		if err := c.compare(to, from, at, min(chunk, size-at)); err != nil {
			return err
		}
		at += chunk
	}
	return ctx.Err()
}

// sizeAfterWrites waits for a write that is under way, which has already changed the stamp. On ext4 and btrfs the seek waits, and on XFS the read.
func sizeAfterWrites(f *os.File) (int64, error) {
	nextData(0, f)
	_, _ = f.ReadAt(make([]byte, 1), 0) // it fails for an empty file
	return f.Seek(0, io.SeekEnd)
}

// nextData returns the first chunk, from at on, in which one of the files has data.
func nextData(at int64, files ...*os.File) int64 {
	next := int64(math.MaxInt64)
	for _, f := range files {
		switch data, err := f.Seek(at, unix.SEEK_DATA); {
		case errors.Is(err, unix.ENXIO): // the rest is a hole
		case err != nil || data < at+chunk:
			return at
		default:
			next = min(next, data-data%chunk)
		}
	}
	return next
}

// flush writes a file back, so that each later change of it changes its stamp: a write through a memory map only does so if the page was clean.
// A pause has no time for that, unless a reflink would do it anyway, under a lock that outlasts the pause.
func (c *copier) flush(ctx context.Context, f *os.File, size int64) error {
	all := func() (err error) {
		for at := int64(0); at < size && err == nil && ctx.Err() == nil; at = nextData(at+paceEvery, f) {
			err = writeBack(f, at, paceEvery)
		}
		return err
	}
	if c.reflinks {
		return all()
	}
	return c.unlessPaused(all)
}

// unlessPaused does what only a pass beside the writers does, and keeps its time out of the estimate.
func (c *copier) unlessPaused(wait func() error) error {
	if c.paused {
		return nil
	}
	began := time.Now()
	err := wait()
	c.waited += time.Since(began)
	return err
}

// clone shares one step. After a slow step, the file is left to its writers for as long.
func (c *copier) clone(ctx context.Context, to, from *os.File, at int64) error {
	if err := c.unlessPaused(func() error { return writeBack(from, at, cloneStep) }); err != nil {
		return err
	}
	size, err := from.Seek(0, io.SeekEnd) // it may have grown
	if err != nil {
		return err
	}
	length, began := int64(cloneStep), time.Now()
	if at+length > size {
		length = 0
	}
	err = reflink(to, from, at, length)
	if locked := time.Since(began); locked > time.Millisecond && size > cloneStep {
		_ = c.unlessPaused(func() error { sleep.For(ctx, locked); return nil })
	}
	return err
}

// compare writes the pages of one chunk that differ. So holes stay holes.
func (c *copier) compare(to, from *os.File, at, length int64) error {
	ours, theirs := c.ours[:length], c.theirs[:length]
	_, err := from.ReadAt(theirs, at)
	if errors.Is(err, io.EOF) {
		return ErrModified
	}
	if err == nil {
		_, err = to.ReadAt(ours, at)
	}
	c.Read += length
	differs := func(i int64) bool { return !bytes.Equal(ours[i:min(i+page, length)], theirs[i:min(i+page, length)]) }
	for first := int64(0); first < length && err == nil; first += page {
		end := first
		for end < length && differs(end) {
			end = min(end+page, length)
		}
		if end > first {
			err = c.write(to, theirs[first:end], at+first)
			first = end
		}
	}
	return err
}

func (c *copier) write(to *os.File, data []byte, at int64) error {
	if c.credit <= 0 {
		if c.Room() < paceEvery {
			return ErrNoSpace
		}
		if err := c.unlessPaused(func() error { return SyncDisk(c.Dir) }); err != nil {
			return err
		}
		c.credit = paceEvery
	}
	c.credit -= max(len(data), os.Getpagesize())
	_, err := to.WriteAt(data, at)
	return err
}
