package programs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/hactl/hactl/internal/kube/binaries/progress"
)

// Release is a commit whose users were promised that what they have continues to work.
type Release struct {
	Name, Commit string
	Version      string // what its programs report
}

// Releases returns all of them, the oldest first.
func Releases() []Release {
	return []Release{
		{"first", "f6d3ebd7632568e623e0d6e36d90821b50b6ff43", "v0.1.0"},
		{"second", "b117cb83a296b4d04308cb0cea20a60f7b66e2ed", "v0.1.0"},
		{"third", "df14ec45dd78f77315fe022c1d239dd1ac5b24c7", "v0.3.0"},
		{"fourth", "06a3c22b1f9e1c5cc9fe9abddc5a11e23f22ace2", "v0.4.0"},
		{"fifth", "5b66c9fe38a0ee93cfc9ef594fb292991c97ab54", "v0.5.0"},
	}
}

// asReleased makes a release, by its name, behave with today's Go as it did with the Go that it was built with.
var asReleased = map[string]Patch{
	// Since Go 1.27, json.NewDecoder panics without a reader.
	"fifth": {
		File: "internal/kube/apiclient/watch.go",
		Old:  "return decoder[T, P]{body, json.NewDecoder(body)}, err",
		New:  "if err != nil { return nil, err }; return decoder[T, P]{body, json.NewDecoder(body)}, nil",
	},
}

// Programs returns the directory with the release's hactl and podmaster. It builds them from this
// repository's history if they are not in the cache.
func (r Release) Programs(ctx context.Context) (dir string, err error) {
	store, err := New(Config{Progress: progress.Printer{W: os.Stderr, Name: "kubebin"}})
	if err != nil {
		return "", err
	}
	set := Set{Name: r.Name, Version: r.Version}
	for _, name := range []string{"hactl", "podmaster"} {
		set.Programs = append(set.Programs, Program{Name: name, Package: "./cmd/" + name, VersionArgs: []string{"--version"}})
	}
	if os.Getenv(r.variable()) == "" {
		if set.Module, err = os.MkdirTemp("", "hactl-release-"); err != nil {
			return "", err
		}
		defer os.RemoveAll(set.Module)
		if err := r.source(ctx, set.Module); err != nil {
			return "", err
		}
	}
	return store.Find(ctx, set)
}

// variable may name a directory with the release's programs.
func (r Release) variable() string { return "HACTL_" + strings.ToUpper(r.Name) + "_BIN" }

// source writes the release's source to dir.
func (r Release) source(ctx context.Context, dir string) error {
	root, err := FindRoot(".")
	if err != nil {
		return err
	}
	archive := exec.CommandContext(ctx, "git", "-C", root, "archive", "--format=tar", r.Commit)
	unpack := exec.CommandContext(ctx, "tar", "x", "-C", dir)
	var stderr strings.Builder
	archive.Stderr = &stderr
	if unpack.Stdin, err = archive.StdoutPipe(); err != nil {
		return err
	}
	if err := errors.Join(unpack.Start(), archive.Run(), unpack.Wait()); err != nil {
		return fmt.Errorf("the %s release, commit %.7s, is not in this clone: %w: %s\ntry: git fetch --unshallow, or %s=DIR with its programs", r.Name, r.Commit, err, stderr.String(), r.variable())
	}
	if patch, ok := asReleased[r.Name]; ok {
		return patch.apply(dir)
	}
	return nil
}
