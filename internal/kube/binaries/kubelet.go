package binaries

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
)

const (
	kubelet  = "kubelet"
	incoming = ".new" // the directory of a download that is not verified yet
)

// Kubelets are the kubelets that hactl has brought to a machine: the package's, and downloaded ones.
//
//	Dir/kubelet ──▶ Dir/v1.37.4/kubelet    the choice; without this link, it is the package's
//	Dir/v1.37.2/kubelet                    the one before, for a rollback
type Kubelets struct {
	Dir      string
	Packaged string // the path of the package's program
}

func (k Kubelets) stored(version string) string { return filepath.Join(Kept(k.Dir, version), kubelet) }

// Chosen returns the path of the downloaded kubelet that the machine is to run; empty: there is none.
func (k Kubelets) Chosen() string {
	version := pinnedTo(k.Dir, kubelet)
	if _, err := os.Stat(k.stored(version)); version == "" || err != nil {
		return ""
	}
	return k.stored(version)
}

// Find returns the path of the kubelet that reports a version, preferably the package's; empty: there is none.
func (k Kubelets) Find(ctx context.Context, version string) string {
	for _, path := range []string{k.Packaged, k.stored(version)} {
		if wholeVersion.MatchString(version) && Component(kubelet).Check(ctx, path, version) == nil {
			return path
		}
	}
	return ""
}

// Choose makes the kubelet at path, which Find has returned, the machine's. It removes all downloaded kubelets but
// the chosen and the previous one. No unit may name the removed kubelets any more.
func (k Kubelets) Choose(path string) error {
	before := k.Chosen()
	switch {
	case path == before, path == k.Packaged && pinnedTo(k.Dir, kubelet) == "":
		return nil
	}
	unlock, err := alone(k.Dir)
	if err != nil {
		return err
	}
	defer unlock()
	if path == k.Packaged {
		err = os.Remove(filepath.Join(k.Dir, kubelet))
	} else {
		err = Use(k.Dir, filepath.Base(filepath.Dir(path)), kubelet)
	}
	for _, version := range versionsNamed(k.Dir) {
		if old := k.stored(version); err == nil && old != path && old != before {
			removeKubelet(filepath.Dir(old))
		}
	}
	return err
}

// RemoveDownloads removes all downloaded kubelets, and Dir unless it has other uses.
func (k Kubelets) RemoveDownloads() {
	if pinnedTo(k.Dir, kubelet) != "" {
		_ = os.Remove(filepath.Join(k.Dir, kubelet)) // Chosen ignores a link that leads nowhere
	}
	for _, name := range append(versionsNamed(k.Dir), incoming) {
		removeKubelet(filepath.Join(k.Dir, name))
	}
	_ = unix.Rmdir(k.Dir)
}

// removeKubelet removes a directory that has only a kubelet, and follows no link. What stays only takes up room.
func removeKubelet(dir string) {
	if info, err := os.Lstat(dir); err == nil && info.IsDir() {
		_ = os.Remove(filepath.Join(dir, kubelet))
		_ = os.Remove(dir)
	}
}

// GetKubelet stores the kubelet of req.Version, unless the machine has it, and returns its path. req must be checked, and
// req.To is ignored. The binary is verified as by Get. It does not change the choice.
func (s *Store) GetKubelet(ctx context.Context, k Kubelets, req Request) (path string, err error) {
	if path := k.Find(ctx, req.Version); path != "" {
		return path, nil
	}
	if err := os.MkdirAll(k.Dir, 0o755); err != nil {
		return "", exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("run it as root")
	}
	unlock, err := alone(k.Dir)
	if err != nil {
		return "", err
	}
	defer unlock()
	req.To, path = filepath.Join(k.Dir, incoming), k.stored(req.Version)
	removeKubelet(req.To) // a command may have been killed
	if err := os.Mkdir(req.To, 0o755); err != nil {
		return "", err
	}
	defer removeKubelet(req.To)
	if req.Remote() {
		err = s.Download(ctx, req, []string{kubelet})
	} else {
		err = s.copyKubelet(req)
	}
	if err != nil {
		return "", exitcode.Errorf(exitcode.Failed, "%w", err).
			WithHint("run the same command again, or use --from with a directory or a mirror; nothing was installed")
	}
	got := filepath.Join(req.To, kubelet)
	if err := Component(kubelet).Check(ctx, got, req.Version); errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("kubelet: %w: is the file system of %s mounted noexec?", err, k.Dir)
	} else if err != nil {
		return "", fmt.Errorf("kubelet: %w", err)
	}
	inheritLabel(k.Packaged, got)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	return path, place(got, path)
}

// copyKubelet takes it from a directory, an unpacked archive, or the copy of a mirror.
func (s *Store) copyKubelet(req Request) error {
	places := []string{"", "kubernetes/node/bin", "kubernetes/server/bin", filepath.Join(req.Version, "bin", runtime.GOOS, s.cfg.Arch)}
	directory, ok := findIn(req.From, places, kubelet)
	if !ok {
		return fmt.Errorf("%s is not a directory with a kubelet; an archive must be unpacked first", Redacted(req.From))
	}
	how, err := copyChecked(filepath.Join(directory, kubelet), filepath.Join(req.To, kubelet))
	if err == nil {
		s.out.Say("kubelet: copied from %s, %s", directory, how)
	}
	return err
}
