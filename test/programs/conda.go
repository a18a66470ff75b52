package programs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Conda returns the prefix in which a release of one of conda-forge's packages is installed. The first
// call installs it, with micromamba.
func Conda(ctx context.Context, name, version string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(cache, "hactl-conda", name+"-"+version)
	complete := filepath.Join(prefix, "complete") // a prefix cannot be renamed into place
	if _, err := os.Stat(complete); err == nil {
		return prefix, nil
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		return "", fmt.Errorf("%s comes from conda-forge, which needs micromamba in PATH: %w", name, err)
	}
	if err := os.RemoveAll(prefix); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, "micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", name+"="+version).CombinedOutput(); err != nil {
		return "", fmt.Errorf("install %s: %w\n%s", name, err, out)
	}
	return prefix, os.WriteFile(complete, nil, 0o644)
}
