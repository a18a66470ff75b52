package keys

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/ops/converge"
)

// restartStale restarts those of the wanted processes that started before one of the files in the PKI directory changed.
func (r *Rotations) restartStale(ctx context.Context, want converge.Fresh, files ...string) (err error) {
	if want.Since, err = r.lastChange(files); err != nil {
		return err
	}
	processes := converge.Processes{Manager: r.Manager, Etcd: r.Etcd.Cluster, Safety: r.Safety, APIServerReady: r.Probes.APIServerReady, Logger: r.Logger}
	return processes.Converge(ctx, want)
}

// lastChange is when the last of the files was written.
func (r *Rotations) lastChange(files []string) (last time.Time, err error) {
	for _, name := range files {
		file := filepath.Join(r.Layout.PKI(), filepath.FromSlash(name))
		fi, err := os.Stat(file)
		if err != nil {
			return last, err
		}
		at := fi.ModTime()
		if now := time.Now(); at.After(now) { // the clock was set back; otherwise every process would seem too old
			if err := os.Chtimes(file, now, now); err != nil {
				return last, err
			}
			at = now
		}
		if at.After(last) {
			last = at
		}
	}
	return last, nil
}
