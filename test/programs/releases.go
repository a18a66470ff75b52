package programs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/hactl/hactl/internal/kubebin"
)

// FirstRelease is the commit whose users were promised that what they have continues to work.
const FirstRelease = "f6d3ebd7632568e623e0d6e36d90821b50b6ff43"

// First returns the folder with hactl and podmaster of the first release. It builds them from
// this repository's history if they are not in the cache.
func First(ctx context.Context) (dir string, err error) {
	store, err := kubebin.New(kubebin.Config{Stderr: os.Stderr})
	if err != nil {
		return "", err
	}
	set := kubebin.Set{Name: "first", Version: "v0.1.0"}
	for _, name := range []string{"hactl", "podmaster"} {
		set.Programs = append(set.Programs, kubebin.Program{Name: name, Package: "./cmd/" + name, VersionArgs: []string{"--version"}})
	}
	if os.Getenv("HACTL_FIRST_BIN") == "" {
		if set.Module, err = os.MkdirTemp("", "hactl-first-"); err != nil {
			return "", err
		}
		defer os.RemoveAll(set.Module)
		if err := firstSource(ctx, set.Module); err != nil {
			return "", err
		}
	}
	return store.Find(ctx, set)
}

// firstSource writes the source of the first release to dir.
func firstSource(ctx context.Context, dir string) error {
	root, err := kubebin.FindRoot(".")
	if err != nil {
		return err
	}
	archive := exec.CommandContext(ctx, "git", "-C", root, "archive", "--format=tar", FirstRelease)
	unpack := exec.CommandContext(ctx, "tar", "x", "-C", dir)
	var stderr strings.Builder
	archive.Stderr = &stderr
	if unpack.Stdin, err = archive.StdoutPipe(); err != nil {
		return err
	}
	if err := errors.Join(unpack.Start(), archive.Run(), unpack.Wait()); err != nil {
		return fmt.Errorf("the first release, commit %.7s, is not in this clone: %w: %s\ntry: git fetch --unshallow, or HACTL_FIRST_BIN=DIR with its programs", FirstRelease, err, stderr.String())
	}
	return nil
}
