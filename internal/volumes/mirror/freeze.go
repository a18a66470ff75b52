package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
)

// ThawScript thaws the groups in the records that are its arguments. A record or a group may be gone.
const ThawScript = `for r; do test -e "$r" || continue; while read -r value file; do echo $value >"$file"; done <"$r"; rm -f "$r"; done`

// freezer is the interface of one version of cgroups.
type freezer struct{ control, freeze, thaw, state, frozen string }

func freezerOf(group string) freezer {
	if ondisk.Exists(filepath.Join(group, "freezer.state")) {
		return freezer{"freezer.state", "FROZEN", "THAWED", "freezer.state", "FROZEN"}
	}
	return freezer{"cgroup.freeze", "1", "0", "cgroup.events", "frozen 1"}
}

// Groups returns the cgroups of the pods that mount a volume, on the machine whose files are below root.
func Groups(root, volume string) (groups []string) {
	hierarchy := root + "/sys/fs/cgroup"
	if ondisk.Exists(hierarchy + "/freezer") {
		hierarchy += "/freezer"
	}
	mounts, _ := filepath.Glob(root + "/var/lib/kubelet/pods/*/volumes/kubernetes.io~local-volume/" + volume) // a name is a valid pattern
	for _, mount := range mounts {
		pod := "pod" + filepath.Base(filepath.Join(mount, "../../.."))
		_ = filepath.WalkDir(hierarchy, func(path string, d fs.DirEntry, err error) error { // groups come and go
			if err != nil {
				return nil
			}
			isPods := d.Name() == pod || strings.HasSuffix(d.Name(), "-"+strings.ReplaceAll(pod, "-", "_")+".slice")
			if !isPods || !ondisk.Exists(filepath.Join(path, freezerOf(path).control)) {
				return nil
			}
			groups = append(groups, path)
			return fs.SkipAll
		})
	}
	return groups
}

// Pause is a pause of some cgroups, by the kernel's freezer.
//
// Before a group is frozen, a record says how to thaw it. Three parties act on the record: the caller; a guard process, when
// the time is up or the caller has died; and systemd, when the whole unit has ended.
type Pause struct {
	Groups []string
	Limit  time.Duration
	Record string // a file that does not survive a reboot
}

// During calls do while the groups are frozen. It returns context.DeadlineExceeded if that has taken longer than the limit,
// at which they are thawed even if do hangs.
func (p Pause) During(ctx context.Context, do func(context.Context) error) (err error) {
	if len(p.Groups) == 0 {
		return errors.New("there is no pod to pause")
	}
	deadline := time.Now().Add(p.Limit) // before the guard's
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var record []byte
	for _, group := range p.Groups {
		f := freezerOf(group)
		record = fmt.Appendf(record, "%s %s\n", f.thaw, filepath.Join(group, f.control))
	}
	if err := os.WriteFile(p.Record, record, 0o600); err != nil {
		return err
	}
	guard := exec.CommandContext(context.WithoutCancel(ctx), "sh", "-c", fmt.Sprintf("timeout %f cat; %s", p.Limit.Seconds(), ThawScript), "sh", p.Record)
	alive, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.thaw(), alive.Close(), guard.Wait()) }()
	defer context.AfterFunc(ctx, func() { _ = p.thaw() })() // sooner than the guard
	if err = p.freeze(ctx); err == nil {
		err = do(ctx)
	}
	if time.Now().After(deadline) {
		return context.DeadlineExceeded
	}
	return err
}

func (p Pause) freeze(ctx context.Context) error {
	for _, group := range p.Groups {
		for f := freezerOf(group); ; {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := os.WriteFile(filepath.Join(group, f.control), []byte(f.freeze), 0); !ondisk.Exists(group) {
				break // the pod has ended
			} else if err != nil {
				return fmt.Errorf("pause a pod: %w", err)
			}
			if state, _ := os.ReadFile(filepath.Join(group, f.state)); strings.Contains(string(state), f.frozen) {
				break
			}
			sleep.For(ctx, time.Millisecond)
		}
	}
	return nil
}

func (p Pause) thaw() (all error) {
	for _, group := range p.Groups {
		f := freezerOf(group)
		if err := os.WriteFile(filepath.Join(group, f.control), []byte(f.thaw), 0); !errors.Is(err, fs.ErrNotExist) {
			all = errors.Join(all, err)
		}
	}
	return all
}
