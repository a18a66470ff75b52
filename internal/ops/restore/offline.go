package restore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/steps"
)

// offline restores into the files of a machine that is not running. It becomes the only member.
func (r *run) offline(ctx context.Context) (err error) {
	if err := r.refuseRunning(ctx); err != nil {
		return err
	}
	if last, err := readProgress(r.layout, r.src.ID, r.Again); err == nil && last.restored {
		r.say("%s has already been restored from this backup: everything written since will be lost", r.self.Name)
		r.listAside()
	}
	r.announce()
	if err := r.confirm("Make %s the first master of %s in that state?", r.self.Name, r.cluster.Name); err != nil {
		return err
	}
	if err := os.MkdirAll(r.layout.State(), 0o700); err != nil {
		return err
	}
	unlock, err := steps.Lock(r.layout.State())
	if err != nil {
		return err
	}
	defer unlock()
	p, err := r.prepare(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Discard()) }()
	if err := r.refuseRunning(ctx); err != nil { // reading may have taken a long time
		return err
	}
	if ctx.Err() != nil { // the last chance to change nothing
		return context.Cause(ctx)
	}
	if err := r.replaceOffline(p); err != nil {
		return err
	}
	r.say("%s is restored%s. Next: %s", r.self.Name, asideNote(r.result.Etcd.Aside), r.StartHint)
	return nil
}

// replaceOffline replaces the keys, the configuration and the data, after saving what an undo needs.
func (r *run) replaceOffline(p *etcdrestore.Prepared) error {
	own, _ := etcddata.ReadGeneration(r.layout.State()) // an empty machine has none
	if err := checkpoint.Begin(r.layout, own.ClusterID, r.src.ID); err != nil {
		return err
	}
	if err := r.install(); err != nil {
		return err
	}
	if err := r.writeConfig(); err != nil {
		return err
	}
	if err := r.replaceData(p); err != nil {
		return err
	}
	return checkpoint.Finish(r.layout)
}

// writeConfig installs the configuration if the machine has none, or another cluster's.
func (r *run) writeConfig() error {
	if r.replacesOther {
		aside, err := keepConfig(r.layout, r.configFile)
		if err != nil {
			return err
		}
		r.say("the other cluster's configuration is kept as %s", aside)
	} else if _, err := os.Stat(r.layout.ConfigFile()); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	text, err := config.Marshal(r.cluster)
	if err != nil {
		return err
	}
	return atomicfile.MkdirWrite(r.layout.ConfigFile(), text, 0o644, 0o755)
}

// refuseRunning refuses while this machine's member runs, or another one at an address from the
// configuration or the backup: there would be two clusters.
func (r *run) refuseRunning(ctx context.Context) error {
	at := r.src.Manifest.Addresses()
	for _, m := range r.cluster.Masters {
		at[m.Address] = m.Name
	}
	delete(at, r.self.Address)
	running, err := reachable(ctx, at, etcdAccepts)
	if err != nil {
		return err
	}
	if running != "" {
		return exitcode.Errorf(exitcode.Refused, "etcd still runs on %s: there would be two clusters", running).WithHint("%s", r.StopHint)
	}
	if err := r.refuseOldMembers(ctx); err != nil {
		return err
	}
	if memberStopped(r.layout) {
		return nil
	}
	member, err := r.member()
	if err != nil {
		return err
	}
	return etcdrestore.CheckStopped(member, "restore")
}

// memberStopped reports whether nobody holds the member's lock. Unlike CheckStopped, it writes nothing.
func memberStopped(l layout.Layout) bool {
	f, err := os.Open(filepath.Join(l.State(), layout.EtcdLockName))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer flock.Release(f)
	return flock.Try(f) == nil
}

func asideNote(aside string) string {
	if aside == "" {
		return ""
	}
	return "; its old data is in " + aside
}
