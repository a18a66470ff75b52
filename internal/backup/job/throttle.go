package job

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// gentleStep is how much is written between two pauses. It needs about 0.3 ms, for which others may
	// have to wait.
	gentleStep = 64 << 10
	// gentleRest is how many times as long as the work a pause is. So the work needs an eighth of a
	// processor.
	gentleRest = 7
	// calmStep and calmRest are the same for work that has much time. It is done in few, longer moments:
	// if others notice less than one moment in a hundred, their 99th percentile stays.
	calmStep = 2 << 20
	calmRest = 199
	// gentleRemoval is how much of a file is removed at once: freeing blocks keeps a disk busy.
	gentleRemoval = 4 << 20
	// removalRest is how many times as long as that the pause after it is.
	removalRest = 3
)

// throttledWriter is a writer for work that is not urgent, on a machine on which clients wait for etcd and
// the API: it pauses most of the time.
type throttledWriter struct {
	w io.Writer
	n int // written since the last pause
	*pacer
}

func newThrottledWriter(w io.Writer, p *pacer) *throttledWriter {
	return &throttledWriter{w: w, pacer: p}
}

func (g *throttledWriter) Write(p []byte) (done int, err error) {
	for len(p) > 0 && err == nil {
		var n int
		n, err = g.w.Write(p[:min(len(p), gentleStep)])
		done, p = done+n, p[n:]
		g.n += n
		if g.n >= g.step(time.Now()) {
			g.n = 0
			g.rest()
		}
	}
	return done, err
}

// pacer makes pauses in proportion to the CPU time that the whole process has used since the
// last one. Other goroutines also work during a pause, and on a busy machine work takes longer than the
// time that it uses.
type pacer struct {
	ended     <-chan struct{} // no pauses any more
	calmUntil time.Time       // until then the pauses are longest
	used      time.Duration   // until the last pause
}

func newPacer(ctx context.Context, calm time.Duration) *pacer {
	return &pacer{ctx.Done(), time.Now().Add(calm), processorTime()}
}

// begin makes the next pause one for the work from now on.
func (p *pacer) begin() { p.used = processorTime() }

func (p *pacer) rest() {
	select {
	case <-p.ended:
	case <-time.After(p.pause(time.Now(), processorTime()-p.used)):
	}
	p.begin()
}

// step returns how much is written between two pauses.
func (p *pacer) step(now time.Time) int {
	if now.Before(p.calmUntil) {
		return calmStep
	}
	return gentleStep
}

// pause returns how long to rest now after work that took so much CPU time.
func (p *pacer) pause(now time.Time, work time.Duration) time.Duration {
	return max(gentleRest*work, min(calmRest*work, p.calmUntil.Sub(now)))
}

func processorTime() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// emptySlowly empties a directory's large files. It shrinks them step by step, and syncs each step: freed blocks
// are discarded when the file system's journal is written, and etcd's writes wait for that.
func emptySlowly(dir string) {
	_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			empty(path)
		}
		return nil // removing the directory will report the error
	})
}

func empty(path string) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return
	}
	for left := fi.Size() - gentleRemoval; left > 0; left -= gentleRemoval {
		began := time.Now()
		if f.Truncate(left) != nil || f.Sync() != nil {
			return
		}
		time.Sleep(removalRest * time.Since(began))
	}
}
