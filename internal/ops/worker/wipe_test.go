package worker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/mountstest"
	"github.com/hactl/hactl/test/must"
)

func TestResetKeepsWhatIsOnVolumes(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	for name, link := range map[string]string{"no link": "", "var is a link": "/var", "the kubelet's directory is a link": "/var/lib/kubelet"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.quick()
			l, disk := w.cfg.Layout, t.TempDir()
			neighbour := filepath.Join(disk, "of-somebody-else")
			must.Do(w.T, os.WriteFile(neighbour, nil, 0o600))
			if link != "" {
				must.Do(w.T, os.MkdirAll(filepath.Dir(l.Under(link)), 0o755))
				must.Do(w.T, os.Symlink(disk, l.Under(link)))
			}
			must.Do(w.T, w.join())
			dir, err := filepath.EvalSymlinks(l.Under("/var/lib/kubelet"))
			must.Do(w.T, err)
			volume := mountstest.Volume(t, filepath.Join(dir, "pods/a/volumes/data"))
			_, err = Reset(t.Context(), w.cfg)
			for _, file := range []string{volume, neighbour} {
				if _, err := os.Stat(file); err != nil {
					t.Errorf("lost: %v", err)
				}
			}
			must.Do(w.T, err)
			for _, name := range []string{"pods", "config.yaml"} {
				if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
					t.Errorf("%s is left", name)
				}
			}
		})
	}
}

func TestResetSparesWhatOthersKeepOnItsDisks(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	w := newWorld(t)
	w.quick()
	l := w.cfg.Layout
	precious := []string{mountstest.Volume(t, l.State()), mountstest.Volume(t, l.Under("/var/lib/kubelet"))}
	must.Do(w.T, w.join())
	must.Get(Reset(t.Context(), w.cfg))(w.T)
	for _, file := range precious {
		if left, _ := os.ReadDir(filepath.Dir(file)); len(left) != 1 || left[0].Name() != filepath.Base(file) {
			t.Errorf("the disk has %v, want only the file that was there before", left)
		}
	}
}
