package mirror

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// forecast returns how long a pause would last that began now. It looks at every file, as the pause would, and copies none.
func (c *copier) forecast(ctx context.Context, top *entry) (time.Duration, error) {
	began := time.Now()
	source, err := os.OpenRoot(c.Source)
	if err != nil {
		return 0, err
	}
	defer source.Close()
	copying := c.pending(ctx, source, ".", top)
	return time.Since(began) + copying, ctx.Err()
}

// pending returns how long the changed files below a directory would take to copy. What cannot be read is left to the next pass.
func (c *copier) pending(ctx context.Context, parent *os.Root, name string, e *entry) (sum time.Duration) {
	dir, err := parent.OpenRoot(name + "/.")
	if err != nil {
		return 0
	}
	defer dir.Close()
	f, err := dir.Open(".")
	if err != nil {
		return 0
	}
	defer f.Close()
	names, _ := f.Readdirnames(0)
	for _, name := range names {
		known := cmp.Or(e.Children[name], &entry{})
		switch info, err := dir.Lstat(name); {
		case ctx.Err() != nil:
			return sum
		case err != nil:
		case info.IsDir():
			sum += c.pending(ctx, dir, name, known)
		case info.Mode().IsRegular() && stampOf(info) != known.Stamp:
			sum += cmp.Or(known.cost, c.guess(info))
		}
	}
	return sum
}

// guess stands in for the cost of a file that this Update has not copied yet.
func (c *copier) guess(info fs.FileInfo) time.Duration {
	const perFile, perBlock = 100 * time.Microsecond, 512 * time.Nanosecond // 1 GB/s
	if c.reflinks {
		return perFile
	}
	return perFile + time.Duration(info.Sys().(*syscall.Stat_t).Blocks)*perBlock
}
