package images

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/test/programs"
)

// Image describes an image. Paths are absolute. Every image has /tmp, /run, and the users root,
// nobody (65534) and nonroot (65532).
type Image struct {
	Name     string            // with registry and tag: registry.k8s.io/pause:3.10.2
	Programs map[string]Source // by path
	Files    map[string]string // contents by path; one that begins with #! is executable
	Links    map[string]string // targets of symbolic links by path
	Dirs     []string          // directories that every user may write to
	Setuid   bool              // Programs run as root, whoever starts them
	Shell    bool              // add busybox, with its applets in /bin
	Debian   Debian

	Entrypoint, Cmd []string
	Env             []string // NAME=VALUE; PATH is set
	User            string   // default: root
	WorkingDir      string
}

// Debian says what an image takes from Debian's packages.
type Debian struct {
	// Packages are unpacked with their dependencies, once for each list; their scripts do not run.
	Packages []string
	// Files are patterns of the files and directories to take. The libraries that they need come along.
	Files []string
}

// Source returns the path of a program, and builds it if necessary.
type Source func(context.Context) (string, error)

// From is a program of a set, such as programs.Addons.
func From(set func(root string) (programs.Set, error), name string) Source {
	return func(ctx context.Context) (string, error) {
		dir, _, err := programs.Find(ctx, set)
		return filepath.Join(dir, name), err
	}
}

// Own is a command of this repository, by its directory: test/node/cmd/podwork.
func Own(dir string) Source {
	return func(ctx context.Context) (string, error) {
		root, err := programs.FindRoot(".")
		if err != nil {
			return "", err
		}
		// One for each clone, which go leaves alone while it is up to date.
		program := filepath.Join(root, "bin", "images", path.Base(dir))
		_, err = run(ctx, filepath.Join(root, dir), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, ".")
		return program, err
	}
}

// run runs a command in dir, and returns its standard output.
func run(ctx context.Context, dir, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, stderr.String())
	}
	return string(out), nil
}
