package binaries

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

// masterPrograms are the names of Kubernetes' binaries on a master.
var masterPrograms = []string{"kube-apiserver", "kube-scheduler", "kube-controller-manager", "kubectl"}

// Program is a binary that can be asked for its version.
type Program struct {
	Name        string   // file name
	VersionArgs []string // make it print its version and exit; nil: it cannot
}

// Component returns one of Kubernetes' binaries.
func Component(name string) Program {
	if name == "kubectl" {
		return Program{name, []string{"version", "--client"}}
	}
	return Program{name, []string{"--version"}}
}

// versionTimeout is how long a binary may take to print its version. Loading 100 MB from a slow
// disk takes a few seconds.
const versionTimeout = 2 * time.Minute

// Check returns an error unless the binary at path reports the version.
func (p Program) Check(ctx context.Context, path, version string) error {
	if p.VersionArgs == nil {
		return nil
	}
	said, err := p.ask(ctx, path)
	if err != nil {
		return err
	}
	want := strings.TrimPrefix(version, "v")
	if !slices.ContainsFunc(strings.Fields(said), func(f string) bool { return strings.TrimPrefix(f, "v") == want }) {
		return fmt.Errorf("says %q, want %s", said, version)
	}
	return nil
}

var versionWord = regexp.MustCompile(`\bv\d+\.\d+\.\d+\S*`)

// version asks the binary at path for its version.
func (p Program) version(ctx context.Context, path string) (string, error) {
	said, err := p.ask(ctx, path)
	if err != nil {
		return "", err
	}
	if v := versionWord.FindString(said); v != "" {
		return v, nil
	}
	return "", fmt.Errorf("says %q, which is not a version", said)
}

// ask returns the first line of the version that the binary at path prints.
func (p Program) ask(ctx context.Context, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, p.VersionArgs...)
	cmd.WaitDelay = time.Second
	// kubectl would look for a kubeconfig.
	cmd.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull)
	out, err := cmd.CombinedOutput()
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	said := strings.TrimSpace(line)
	if err != nil {
		return "", fmt.Errorf("%s: %w (it said %q)", strings.Join(p.VersionArgs, " "), cmp.Or(ctx.Err(), err), said)
	}
	return said, nil
}
