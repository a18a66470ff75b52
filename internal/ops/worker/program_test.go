package worker

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

// kubeletIn writes a program that reports a version, and returns its directory.
func (w *world) kubeletIn(dir, version string) string {
	must.Do(w.T, os.MkdirAll(dir, 0o755))
	must.Do(w.T, os.WriteFile(filepath.Join(dir, "kubelet"), []byte("#!/bin/sh\necho Kubernetes "+version+"\n"), 0o755))
	return dir
}

func TestANodeChangesItsKubeletOnlyWhenItIsTold(t *testing.T) {
	w := newWorld(t)
	l := w.cfg.Layout
	w.data[joining.KeyVersion] = "v1.37.5"
	w.kubeletIn(filepath.Dir(l.Under(layout.PackagedKubelet)), "v1.37.3")
	get := func(version string) error {
		_, _, err := GetKubelet(t.Context(), l, binaries.New(binaries.Config{}), binaries.Request{Version: version, From: w.kubeletIn(t.TempDir(), version)})
		return err
	}
	join := func(version string, code int, runs string, restarts bool) {
		t.Helper()
		if fi, err := os.Stat(dropInFile(l)); err == nil { // the file system's clock is coarse
			w.active[kubeletUnit] = fi.ModTime().Add(-time.Hour)
			for _, file := range []string{dropInFile(l), kubeletConfigFile(l)} {
				must.Do(w.T, os.Chtimes(file, time.Time{}, w.active[kubeletUnit]))
			}
		}
		w.cfg.Kubelet, w.calls = version, nil
		_, err := Join(t.Context(), w.cfg)
		unit, _ := os.ReadFile(dropInFile(l))
		if exitcode.Of(err) != code || !strings.Contains(string(unit), runs+"/kubelet --") || slices.Contains(w.calls, "stop "+kubeletUnit) != restarts {
			t.Fatalf("--kubelet %q: %v, %v\n%s", version, err, w.calls, unit)
		}
	}
	must.Do(w.T, get("v1.37.4"))
	join("", exitcode.OK, "v1.37.4", false)
	must.Do(w.T, errors.Join(get("v1.37.5"), get("v1.38.0")))
	join("", exitcode.OK, "v1.37.4", false)
	join("v1.38.0", exitcode.Refused, "v1.37.4", false)
	join("v1.37.9", exitcode.Usage, "v1.37.4", false)
	join("../v1.37.4", exitcode.Usage, "v1.37.4", false)
	join("1.37.5", exitcode.OK, "v1.37.5", true)
	join("", exitcode.OK, "v1.37.5", false)
	join("v1.37.3", exitcode.OK, filepath.Dir(layout.PackagedKubelet), true)
	if chosen := kubelets(l).Chosen(); chosen != "" {
		t.Errorf("later runs would go back to %s", chosen)
	}

	must.Get(Reset(t.Context(), w.cfg))(w.T)
	if _, err := os.Stat(l.Under(layout.DownloadedKubelets)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the downloads after a reset: %v", err)
	}
	t.Setenv("PATH", w.kubeletIn(t.TempDir(), "v1.37.1"))
	if err := get("v1.37.4"); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("beside a kubelet of its own: %v", err)
	}
}
