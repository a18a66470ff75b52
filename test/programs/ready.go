package programs

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// ready checks the programs in the directory named by env, and reports all faults at once.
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
			if err := p.check(ctx, path, set.Version); err != nil {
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
		return p.check(ctx, path, version)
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
