package backup

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/mountstest"
	"github.com/hactl/hactl/test/must"
)

// The disks have 100 MiB, so a MiB is a percent.
func TestBackupsStayClearOfEviction(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	const config, kubeconfig = "/var/lib/kubelet/config.yaml", "/etc/kubernetes/kubelet.conf"
	for name, c := range map[string]struct {
		files        map[string]string
		dir          string
		work, stored int64
	}{
		"no node":            {nil, "/var/lib", 95, 100},
		"a node":             {map[string]string{config: ""}, "/var/lib", 84, 79},
		"another disk":       {map[string]string{config: ""}, "/etc", 95, 100},
		"images elsewhere":   {map[string]string{config: "", "/etc/containerd/config.toml": `root = "/etc/images"`}, "/var/lib", 89, 84},
		"a soft threshold":   {map[string]string{config: "evictionSoft: {nodefs.available: 30Mi}"}, "/var/lib", 69, 64},
		"a small backup":     {map[string]string{config: "evictionHard: {nodefs.available: 95%}"}, "/var/lib", 4, 1},
		"no eviction":        {map[string]string{config: "evictionHard: {memory.available: 1Gi}"}, "/var/lib", 95, 100},
		"a sandbox":          {map[string]string{kubeconfig: ""}, "/var/lib", 84, 79},
		"with user settings": {map[string]string{kubeconfig: "", "/etc/hactl/kubelet.yaml": "evictionHard: {nodefs.available: 40%}"}, "/var/lib", 59, 54},
	} {
		err := errors.Join(unix.Mount("", "/etc", "tmpfs", 0, "size=100m"), unix.Mount("", "/var/lib", "tmpfs", 0, "size=100m"))
		must.Do(t, err)
		for path, text := range c.files {
			must.Do(t, atomicfile.MkdirWrite(path, []byte(text), 0o600, 0o700))
		}
		if room := must.Get(WorkRoom(c.dir))(t); (room+mebibyte/2)/mebibyte != c.work {
			t.Errorf("%s: temporary files may have %d bytes, want %d MiB", name, room, c.work)
		}
		if room := must.Get(RestoreRoom(c.dir))(t); (room+mebibyte/2)/mebibyte != 95 {
			t.Errorf("%s: a restore may use %d bytes, want 95 MiB", name, room)
		}
		d := &dir{path: c.dir} // etcd is on another disk
		if below, above := d.checkRoom((c.stored-1)*mebibyte), d.checkRoom((c.stored+1)*mebibyte); below != nil || c.stored < 100 && !errors.Is(above, ErrFull) {
			t.Errorf("%s: backups may have %d MiB, but with less: %v; with more: %v", name, c.stored, below, above)
		}
	}
}
