package artifacts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// PackageManager is a package manager. If it has installed hactl's binaries, it must also replace them.
// Otherwise its next upgrade would find files that it does not know.
type PackageManager struct {
	ending  string   // the extension of its packages' files
	owner   []string // fails for a binary that is not from a package
	file    []string // prints the name, version and architecture of a package's file
	here    []string // prints the same for the installed hactl
	install []string
	// held prints "hactl" if the package is held, and hold holds it; nil: install ignores holds.
	held, hold []string
}

var managers = []PackageManager{{
	ending: ".deb",
	owner:  []string{"dpkg-query", "--search"},
	file:   []string{"dpkg-deb", "--show", "--showformat=${Package} ${Version} ${Architecture}"},
	here:   []string{"dpkg-query", "--show", "--showformat=${Package} ${Version} ${Architecture}", "hactl"},
	install: []string{
		"apt-get", "--yes", "--no-install-recommends", "--no-remove", "--allow-downgrades", "--allow-change-held-packages",
		"-o", "DPkg::Lock::Timeout=120", "-o", "APT::Sandbox::User=root",
		// dpkg would ask about a configuration file that the administrator has changed, and fail.
		"-o", "DPkg::Options::=--force-confdef", "-o", "DPkg::Options::=--force-confold", "install",
	},
	held: []string{"apt-mark", "showhold", "hactl"},
	hold: []string{"apt-mark", "hold", "hactl"},
}, {
	ending:  ".rpm",
	owner:   []string{"rpm", "--query", "--file"},
	file:    []string{"rpm", "--query", "--queryformat=%{NAME} %{VERSION}-%{RELEASE} %{ARCH}", "--package"},
	here:    []string{"rpm", "--query", "--queryformat=%{NAME} %{VERSION}-%{RELEASE} %{ARCH}", "hactl"},
	install: []string{"rpm", "--upgrade", "--oldpackage", "--replacepkgs"},
}}

// PackageManagerOf returns the package manager that has installed a binary; nil: none has.
func PackageManagerOf(ctx context.Context, binary string) *PackageManager {
	for i := range managers {
		if _, err := run(ctx, managers[i].owner, binary); err == nil {
			return &managers[i]
		}
	}
	return nil
}

// Kind returns the extension of m's packages: .deb or .rpm.
func (m *PackageManager) Kind() string { return m.ending }

// Package returns the name of m's package of hactl on a HactlStore.
func (m *PackageManager) Package() string { return "hactl" + m.ending }

// packageNames returns all names that Package can return.
func packageNames() (names []string) {
	for _, m := range managers {
		names = append(names, m.Package())
	}
	return names
}

// Check returns an error unless file is the package from which this machine's hactl was installed.
func (m *PackageManager) Check(ctx context.Context, file string) error {
	here, err := run(ctx, m.here)
	if err != nil {
		return err
	}
	if filepath.Ext(file) != m.ending {
		return fmt.Errorf("%s is not a %s file, but hactl was installed from one", file, m.ending)
	}
	is, err := run(ctx, m.file, file)
	if err != nil {
		return err
	}
	if is != here {
		return fmt.Errorf("%s is %s, but %s is installed", file, is, here)
	}
	return nil
}

// Install installs a package's file. A hold is meant for unattended upgrades, so a held package is
// replaced, and held again. Changed configuration files stay as they are.
func (m *PackageManager) Install(ctx context.Context, file string) error {
	if _, err := os.Stat(file); err != nil {
		return errors.New("the package is missing")
	}
	held := ""
	if m.held != nil {
		held, _ = run(ctx, m.held) // without apt-mark, there is no way to hold it again either
	}
	_, err := run(ctx, m.install, file)
	if held != "" { // dpkg forgets the hold when it unpacks the package, even if a later step fails
		_, holdErr := run(context.WithoutCancel(ctx), m.hold)
		err = errors.Join(err, holdErr)
	}
	return err
}

// run runs a command, and returns its output.
func run(ctx context.Context, command []string, more ...string) (string, error) {
	args := append(slices.Clone(command[1:]), more...)
	cmd := exec.CommandContext(ctx, command[0], args...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "NEEDRESTART_SUSPEND=1", "LC_ALL=C.UTF-8")
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", command[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
