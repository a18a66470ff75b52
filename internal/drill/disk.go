package drill

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/kube/eviction"
)

// spared is how much space a full disk keeps: enough for etcd's next log file (64 MB), and for what else
// the machine needs to keep running.
const spared = 128 << 20

// ballast is a file that uses up a disk's space. It has no name, so the space is free again when this
// process ends, however that happens, and after a power cut.
type ballast struct {
	file  *os.File
	ended chan struct{} // closed by drop
	idle  chan struct{} // closed when keepSpaceFree no longer uses file
}

// fillDisk uses up all space on dir's disk except spared, and frees some when others need it.
func fillDisk(dir string) (*ballast, error) {
	free, err := room(dir)
	if err != nil {
		return nil, err
	}
	size := ballastSize(free, 0)
	if size < spared {
		return nil, fmt.Errorf("the disk of %s has only %d MiB to spare, which is too little for this drill", dir, free>>20)
	}
	f, err := os.CreateTemp(dir, ".drill-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err := linux.Fallocate(int(f.Fd()), 0, 0, size); err != nil {
		return nil, errors.Join(fmt.Errorf("use up the space on the disk of %s: %w", dir, err), f.Close())
	}
	b := &ballast{f, make(chan struct{}), make(chan struct{})}
	go b.keepSpaceFree(dir, size)
	return b, nil
}

// keepSpaceFree keeps spared free.
func (b *ballast) keepSpaceFree(dir string, size int64) {
	defer close(b.idle)
	for {
		select {
		case <-b.ended:
			return
		case <-time.After(50 * time.Millisecond):
		}
		free, err := room(dir)
		if err != nil {
			free = 0
		}
		if now := ballastSize(free, size); now < size {
			if err := b.file.Truncate(now); err == nil {
				size = now
			}
		}
	}
}

// drop frees all the space.
func (b *ballast) drop() {
	close(b.ended)
	<-b.idle
	_ = b.file.Close() // nothing was written
}

// ballastSize returns how large a ballast of this size may be if that much space is free beside it. It is pure.
func ballastSize(free, size int64) int64 { return max(0, size+free-spared) }

// room returns how much space any process can still use on dir's disk, without making a kubelet evict pods.
func room(dir string) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, fmt.Errorf("the disk of %s: %w", dir, err)
	}
	return max(0, int64(fs.Bavail)*int64(fs.Bsize)-eviction.Reserve(dir)), nil
}
