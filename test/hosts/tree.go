package hosts

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/test/hosts/internal/labdir"
)

// basePackages are what every host needs: systemd as PID 1, D-Bus, and tools that show processes
// and the network.
var basePackages = []string{"dbus", "iproute2", "iputils-ping", "procps", "systemd-sysv"}

// treeFiles are written into a tree after its packages are installed: the unit that gives the host
// its address, the journal's settings, and empty files for what each host sets itself.
var treeFiles = map[string]string{
	"etc/systemd/system/lab-network.service": `[Unit]
Description=The host's address in the lab
DefaultDependencies=no
Conflicts=shutdown.target
Before=network-pre.target network.target shutdown.target
Wants=network-pre.target network.target

[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=/etc/hactl-lab
ExecStart=/bin/ip link set dev host0 address ${MAC} up
ExecStart=/bin/ip address replace ${ADDRESS} dev host0

[Install]
WantedBy=multi-user.target
`,
	"etc/systemd/journald.conf.d/lab.conf": "[Journal]\nStorage=persistent\nSystemMaxUse=64M\nRateLimitIntervalSec=0\n",
	"etc/machine-id":                       "",
	"etc/hostname":                         "",
	"etc/resolv.conf":                      "",
	"etc/fstab":                            "",
}

// treeLinks are a tree's symbolic links. A unit linked to /dev/null never starts.
var treeLinks = map[string]string{
	"etc/systemd/system/multi-user.target.wants/lab-network.service": "../lab-network.service",
	"etc/systemd/system/console-getty.service":                       "/dev/null",
	"etc/systemd/system/getty.target":                                "/dev/null",
	"etc/systemd/system/dpkg-db-backup.timer":                        "/dev/null",
	"etc/systemd/system/fstrim.timer":                                "/dev/null",
	"etc/systemd/system/e2scrub_all.timer":                           "/dev/null",
	"etc/systemd/system/systemd-pstore.service":                      "/dev/null",
	"etc/localtime": "/usr/share/zoneinfo/Etc/UTC",
}

// treePackages returns all packages of a tree, sorted.
func treePackages(further []string) []string {
	all := append(slices.Clone(basePackages), further...)
	slices.Sort(all)
	return slices.Compact(all)
}

// treeKey is the name of a tree in the cache. It changes with everything that the tree is made
// from.
func treeKey(suite string, packages []string) string {
	// fmt prints maps in the order of their keys.
	sum := sha256.Sum256(fmt.Append(nil, suite, packages, mmdebstrapArgs(suite, packages, ""), treeFiles, treeLinks))
	return suite + "-" + hex.EncodeToString(sum[:6])
}

func mmdebstrapArgs(suite string, packages []string, dir string) []string {
	return []string{
		"--mode=root", "--variant=essential", "--include=" + strings.Join(packages, ","),
		"--dpkgopt=path-exclude=/usr/share/doc/*", "--dpkgopt=path-exclude=/usr/share/man/*",
		"--dpkgopt=path-exclude=/usr/share/locale/*", "--aptopt=Acquire::Retries \"3\"",
		suite, dir,
	}
}

// baseTree returns the folder of the tree that cfg asks for, and makes it if it
// is not in the cache.
func baseTree(ctx context.Context, cfg Config) (string, error) {
	packages := treePackages(cfg.Packages)
	return cached(cfg.Cache, treeKey(cfg.Suite, packages), func(dir string) error {
		cfg.Logger.Info("making the hosts' base tree, once", "suite", cfg.Suite, "packages", strings.Join(packages, " "))
		if err := makeTree(ctx, cfg.Suite, packages, dir); err != nil {
			return fmt.Errorf("make the hosts' base tree: %w", err)
		}
		return nil
	})
}

// Unpacked returns a directory in the default cache with the files of Debian packages and of their
// dependencies. None of their scripts has run.
func Unpacked(ctx context.Context, packages []string) (string, error) {
	return UnpackedFrom(ctx, "", packages)
}

// UnpackedFrom is Unpacked for one of Suites.
func UnpackedFrom(ctx context.Context, suite string, packages []string) (string, error) {
	cfg, err := Config{Suite: suite, Packages: packages}.withDefaults()
	if err != nil {
		return "", err
	}
	include := strings.Join(slices.Sorted(slices.Values(packages)), ",")
	sum := sha256.Sum256([]byte(include))
	return cached(cfg.Cache, fmt.Sprintf("unpacked-%s-%x", cfg.Suite, sum[:6]), func(dir string) error {
		if err := install(ctx, cfg); err != nil {
			return err
		}
		return mmdebstrap(ctx, "--mode=root", "--variant=extract", "--include="+include, "--aptopt=Acquire::Retries \"3\"", cfg.Suite, dir)
	})
}

// Cached returns the directory of that name in the default cache. If there is none, fill makes it.
func Cached(name string, fill func(dir string) error) (string, error) {
	cfg, err := Config{}.withDefaults()
	if err != nil {
		return "", err
	}
	return cached(cfg.Cache, name, fill)
}

// cached returns the directory of that name in the cache. If there is none, fill makes it.
func cached(cache, name string, fill func(dir string) error) (string, error) {
	dir := filepath.Join(cache, name)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	lock, err := labdir.LockRoot(cache) // another lab may be making the same one
	if err != nil {
		return "", fmt.Errorf("cache: %w", err)
	}
	defer lock.Close()
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	half := dir + ".new"
	if err := os.RemoveAll(half); err != nil { // left by a run that was killed
		return "", err
	}
	if err := fill(half); err != nil {
		return "", errors.Join(err, os.RemoveAll(half))
	}
	return dir, os.Rename(half, dir)
}

// mmdebstrap runs in a separate mount namespace, so that no mount is left behind.
func mmdebstrap(ctx context.Context, args ...string) error {
	args = append([]string{"--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--mount-proc", "mmdebstrap"}, args...)
	if out, err := exec.CommandContext(ctx, "unshare", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mmdebstrap: %w:\n%s", err, out[max(0, len(out)-2000):])
	}
	return nil
}

// makeTree installs a tree in dir.
func makeTree(ctx context.Context, suite string, packages []string, dir string) error {
	if err := mmdebstrap(ctx, mmdebstrapArgs(suite, packages, dir)...); err != nil {
		return err
	}
	for name, content := range treeFiles {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		// If a package has put a symbolic link here, writing through it would change a file outside
		// the tree.
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			return err
		}
	}
	for name, target := range treeLinks {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Symlink(target, file); err != nil {
			return err
		}
	}
	return nil
}

// built has the directories into which this process has built the lab command.
var built sync.Map

// buildProgram builds the lab command into the cache.
func buildProgram(ctx context.Context, cfg Config) (string, error) {
	dir := filepath.Join(cfg.Cache, "bin")
	if _, ok := built.Load(dir); ok {
		return filepath.Join(dir, "lab"), nil
	}
	lock, err := labdir.LockRoot(cfg.Cache)
	if err != nil {
		return "", fmt.Errorf("cache: %w", err)
	}
	defer lock.Close()
	cmd := exec.CommandContext(ctx, "go", "build", "-o", dir+string(filepath.Separator), "github.com/hactl/hactl/test/hosts/cmd/lab")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the lab command: %w: %s", err, out)
	}
	built.Store(dir, true)
	return filepath.Join(dir, "lab"), nil
}
