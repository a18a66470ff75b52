package binaries

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// versionTimeout is how long a program may take to print its version. Loading 100 MB from a slow
// disk takes a few seconds.
const versionTimeout = 30 * time.Second

// ready checks the programs in the folder named by env, and reports all faults at once.
func (s *Store) ready(ctx context.Context, set Set, env string) (string, error) {
	dir, err := filepath.Abs(s.cfg.Getenv(env))
	if err != nil {
		return "", err
	}
	var faults []error
	for _, p := range set.Programs {
		path := filepath.Join(dir, p.Name)
		fi, err := os.Stat(path)
		switch {
		case errors.Is(err, os.ErrNotExist):
			faults = append(faults, fmt.Errorf("%s: missing", p.Name))
		case err != nil:
			faults = append(faults, fmt.Errorf("%s: %w", p.Name, err))
		case !fi.Mode().IsRegular() || fi.Mode()&0o111 == 0:
			faults = append(faults, fmt.Errorf("%s: not an executable file", p.Name))
		default:
			if err := checkVersion(ctx, path, p, set.Version); err != nil {
				faults = append(faults, fmt.Errorf("%s: %w", p.Name, err))
			}
		}
	}
	if len(faults) > 0 {
		return "", exitcode.Errorf(exitcode.Usage, "%s=%s:\n%w", env, dir, errors.Join(faults...)).
			WithHint("put the programs of %s %s there, or unset %s to build them", set.Name, set.Version, env)
	}
	return dir, nil
}

// check returns an error unless the program at path has the version or, if it cannot run here,
// the right architecture.
func (s *Store) check(ctx context.Context, path string, p Program, version string) error {
	if s.cfg.Arch == runtime.GOARCH {
		return checkVersion(ctx, path, p, version)
	}
	bi, err := buildinfo.ReadFile(path)
	if err != nil {
		return err
	}
	for _, setting := range bi.Settings {
		if setting.Key == "GOARCH" && setting.Value != s.cfg.Arch {
			return fmt.Errorf("is for %s, want %s", setting.Value, s.cfg.Arch)
		}
	}
	return nil
}

// checkVersion returns an error unless the program at path reports the version.
func checkVersion(ctx context.Context, path string, p Program, version string) error {
	if p.VersionArgs == nil {
		return nil
	}
	said, err := ask(ctx, path, p)
	if err != nil {
		return err
	}
	want := strings.TrimPrefix(version, "v")
	if !slices.ContainsFunc(strings.Fields(said), func(f string) bool { return strings.TrimPrefix(f, "v") == want }) {
		return fmt.Errorf("says %q, want %s", said, version)
	}
	return nil
}

// ask returns the first line of the version that the program at path prints.
func ask(ctx context.Context, path string, p Program) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, p.VersionArgs...)
	cmd.WaitDelay = time.Second
	// kubectl would look for a kubeconfig.
	cmd.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull)
	out, err := cmd.CombinedOutput()
	said := firstLine(string(out))
	if err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return "", fmt.Errorf("%s: %w (it said %q)", strings.Join(p.VersionArgs, " "), err, said)
	}
	return said, nil
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(s), "\n")
	return strings.TrimSpace(line)
}
