package etcdlock

import (
	"context"
	"log/slog"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// KeyOnStdin is the KeyFile of a process whose supervisor has opened the key for it, and hides the file from
// the whole unit (design/decisions/0048).
const KeyOnStdin = "/dev/stdin"

// keyEvery is how often an open key file is checked.
const keyEvery = 2 * time.Second

// UntilDeleted returns a context that ends when the open file that path names has been deleted, or replaced by another
// file. Only a new process gets the new file. A key that is renewed in place needs no restart.
func UntilDeleted(ctx context.Context, path string, log *slog.Logger) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for sleep.For(ctx, keyEvery) {
			if deleted(path) {
				log.Warn("the file with the key for etcd was replaced, so this process ends")
				return
			}
		}
	}()
	return ctx, cancel
}

func deleted(path string) bool {
	var file syscall.Stat_t
	return syscall.Stat(path, &file) == nil && file.Nlink == 0
}
