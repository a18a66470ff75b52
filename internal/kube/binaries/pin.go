package binaries

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/mod/semver"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/ondisk"
)

// Packaged is where the package hactl-kube installs its binaries.
const Packaged = "/usr/libexec/hactl/kube"

// Bin is the directory from which a master's units start Kubernetes: kubernetes.binDir.
type Bin struct {
	Dir      string
	Packaged string // where else a machine may have binaries; usually the constant Packaged
	// Member says that the machine is a running master, whose version only changes on request.
	Member bool
}

// Source returns the directory with the binaries that a machine configured for version will run.
// That is b.Dir, unless the binaries there have another version and the right ones are stored
// below it or packaged. A member never exchanges its own for the packaged ones and never goes back,
// because an unattended package upgrade or an outdated cluster.yaml must not change what it runs.
func (b Bin) Source(ctx context.Context, version string) string {
	apiServer := Component(masterPrograms[0])
	now := pinnedTo(b.Dir, apiServer.Name)
	if b.Member && now != "" && semver.Compare(now, version) > 0 {
		return b.Dir
	}
	has := ondisk.Exists(filepath.Join(b.Dir, apiServer.Name))
	if has {
		if now, err := apiServer.version(ctx, filepath.Join(b.Dir, apiServer.Name)); err != nil || now == version {
			return b.Dir
		}
	}
	if kept := Kept(b.Dir, version); Look(ctx, kept).Version() == version {
		return kept
	}
	if keepsOwn := b.Member && has; !keepsOwn && Look(ctx, b.Packaged).Version() == version {
		return b.Packaged
	}
	return b.Dir
}

// Take makes b.Dir link to the binaries of version in source, which Source has returned.
func (b Bin) Take(ctx context.Context, version, source string) error {
	if source != Kept(b.Dir, version) {
		if _, err := New(Config{}).Get(ctx, Request{Version: version, From: source, To: Kept(b.Dir, version)}); err != nil {
			return err
		}
	}
	// The API server comes last: Source goes by it, and so repeats a Take that was interrupted.
	return Use(b.Dir, version, append(Names()[1:], masterPrograms[0])...)
}

// ErrNotOurs is returned by Pin for a directory that hactl cannot change or that belongs to the
// package.
var ErrNotOurs = errors.New("hactl cannot store versions there")

// Pin turns each binary in b.Dir into a link to a copy in the subdirectory of its version, so that
// nothing outside b.Dir can replace it. No binary changes its version, and each can be started at
// any moment. It returns the names of those that it has changed.
func (b Bin) Pin(ctx context.Context) (pinned []string, err error) {
	var loose []Program
	for _, name := range masterPrograms {
		if _, err := os.Stat(filepath.Join(b.Dir, name)); err == nil && pinnedTo(b.Dir, name) == "" {
			loose = append(loose, Component(name))
		}
	}
	if len(loose) == 0 {
		return nil, nil
	}
	if ondisk.Same(b.Dir, b.Packaged) {
		return nil, fmt.Errorf("%s belongs to the package hactl-kube: %w", b.Dir, ErrNotOurs)
	}
	if err := unix.Access(b.Dir, unix.W_OK); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", b.Dir, err, ErrNotOurs)
	}
	unlock, err := alone(b.Dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	for _, p := range loose {
		version, err := p.version(ctx, filepath.Join(b.Dir, p.Name))
		if err != nil || !wholeVersion.MatchString(version) {
			continue // preflight reports it if a unit needs it
		}
		if err := keepCopy(ctx, b.Dir, version, p); err != nil {
			return pinned, fmt.Errorf("store %s in %s: %w", p.Name, Kept(b.Dir, version), err)
		}
		if err := Use(b.Dir, version, p.Name); err != nil {
			return pinned, err
		}
		pinned = append(pinned, p.Name)
	}
	return pinned, ctx.Err()
}

// keepCopy stores the binary that dir has now under its version.
func keepCopy(ctx context.Context, dir, version string, p Program) error {
	kept := Kept(dir, version)
	from, tmp, to := filepath.Join(dir, p.Name), filepath.Join(kept, ".pin-"+p.Name), filepath.Join(kept, p.Name)
	if ondisk.Same(from, to) {
		return nil
	}
	if err := os.MkdirAll(kept, 0o755); err != nil {
		return err
	}
	if err := ondisk.Remove(tmp); err != nil {
		return err
	}
	defer os.Remove(tmp)
	// A file of dir itself is about to lose its name, so a hard link is as safe as a copy.
	if fi, err := os.Lstat(from); err != nil || !fi.Mode().IsRegular() || os.Link(from, tmp) != nil {
		if _, err := copyChecked(from, tmp); err != nil {
			return err
		}
	}
	if err := p.Check(ctx, tmp, version); err != nil { // it may have been replaced meanwhile
		return err
	}
	return place(tmp, to)
}

// pinnedTo returns the stored version to which a binary in dir links; empty if it is something else.
func pinnedTo(dir, name string) string {
	to, err := os.Readlink(filepath.Join(dir, name))
	if version := filepath.Dir(to); err == nil && filepath.Base(to) == name && wholeVersion.MatchString(version) {
		return version
	}
	return ""
}

// inheritLabel gives a binary the SELinux label of the one that it replaces. With the default label
// of /opt, kube-apiserver may not connect to etcd.
func inheritLabel(old, replacement string) {
	const attribute = "security.selinux"
	label := make([]byte, 256)
	if n, err := unix.Getxattr(old, attribute, label); err == nil {
		_ = unix.Setxattr(replacement, attribute, label[:n], 0) // preflight reports a wrong label
	}
}

// Newest returns the directory with the newest binaries that are packaged or stored below b.Dir;
// empty if there are none.
func (b Bin) Newest(ctx context.Context) (dir string) {
	newest := Look(ctx, b.Packaged).Version()
	if newest != "" {
		dir = b.Packaged
	}
	for _, version := range Versions(b.Dir) {
		if semver.Compare(version, newest) > 0 {
			newest, dir = version, Kept(b.Dir, version)
		}
	}
	return dir
}
