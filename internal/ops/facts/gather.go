package facts

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
)

// Gather examines this machine, and changes nothing. A record that it cannot read is an error, because the machine
// would look empty.
func Gather(ctx context.Context, l layout.Layout, units worker.Units) (e Evidence, err error) {
	e.Records, e.Tunes = map[string][]byte{}, true
	for _, name := range Records {
		if text, err := os.ReadFile(filepath.Join(l.State(), name)); err == nil {
			e.Records[name] = text
		} else if !errors.Is(err, fs.ErrNotExist) {
			return e, err
		}
	}
	_, err = os.Stat(l.AdoptionFile())
	e.Adopting = err == nil
	for _, dir := range []string{"/var/cache", "/usr"} {
		room, watched := eviction.Room(l.Under(dir))
		if least := e.Room == nil || room < *e.Room; watched && least {
			e.Room = &room
		}
	}
	inputs, _ := filepath.Glob(filepath.Join(l.AppliedFiles(), "[^.]*")) // the pattern is valid
	if hactl, err := exec.LookPath("hactl"); err == nil {
		inputs = append(inputs, hactl)
	}
	has := func(name string) bool { return e.Records[name] != nil }
	if has(layout.BootstrapJournalName) || has(layout.EtcdIntentName) {
		e.Config, _ = os.ReadFile(l.ConfigFile()) // hactl apply replaces a missing one
		e.Changed = changedSince(filepath.Join(l.State(), layout.BootstrapJournalName), append(inputs, l.ConfigFile()))
		dropIns, _ := filepath.Glob(filepath.Join(l.ConfigDropIns(), "[^.]*.yaml"))
		e.DropIns = len(dropIns) > 0
		e.Running = exec.CommandContext(ctx, "systemctl", "-q", "is-active", "hactl-agent").Run() == nil // it also works without D-Bus
	} else if r, err := worker.Read(l); err == nil && worker.IsOnlyWorker(l) {
		e.Changed = changedSince(filepath.Join(l.State(), layout.WorkerJournalName), inputs)
		s := worker.Check(ctx, l, r, units)
		e.Healthy, e.Reasons = s.Verdict == status.Healthy, s.Reasons
		if !e.Healthy {
			balancer, err := lb.NewClient(l.LBAdminSocket()).Status(ctx)
			e.BalancerReady = err == nil && balancer.Ready
		}
	}
	return e, ctx.Err()
}

// changedSince reports whether one of the files has changed since the record was written. It asks for their ctime,
// because a package sets the mtime of its files to when it was built.
func changedSince(record string, files []string) bool {
	written, err := os.Stat(record)
	return err == nil && slices.ContainsFunc(files, func(file string) bool {
		var s unix.Stat_t
		return unix.Stat(file, &s) == nil && time.Unix(s.Ctim.Unix()).After(written.ModTime())
	})
}
