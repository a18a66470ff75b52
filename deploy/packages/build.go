package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// build is one run of the command.
type build struct {
	options
	root    string // hactl's repository
	stage   string // temporary, with a folder for each architecture
	commit  string
	time    time.Time // the commit's
	version string    // 0.1.0, or 0.1.0-git20261219180028.g0123456 between releases
	kube    string    // 1.36.3
}

func (b *build) wants(name string) bool { return len(b.only) == 0 || slices.Contains(b.only, name) }

// getenv returns the values of the variables in packages.yaml.
func (b *build) getenv(name string) string {
	if name == "KUBE_VERSION" {
		return b.kube
	}
	return os.Getenv(name)
}

// output runs a program in the repository, and returns its stdout without the last newline, also if it fails.
func (b *build) output(ctx context.Context, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = b.root, os.Stderr
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w", strings.Join(args, " "), err)
	}
	return string(bytes.TrimRight(out, "\n")), err
}

// findOut gets the versions and the time of the commit from git, and from hactl built for this
// machine.
func (b *build) findOut(ctx context.Context) error {
	head, err := b.output(ctx, nil, "git", "log", "-1", "--format=%H %ct")
	if err != nil {
		return err
	}
	commit, stamp, _ := strings.Cut(head, " ")
	seconds, err := strconv.ParseInt(cmp.Or(os.Getenv("SOURCE_DATE_EPOCH"), stamp), 10, 64)
	if err != nil {
		return fmt.Errorf("the commit's time: %w", err)
	}
	b.commit, b.time = commit, time.Unix(seconds, 0).UTC()
	if b.kube, err = b.output(ctx, nil, "go", "-C", "kube", "list", "-m", "-f", "{{.Version}}", "k8s.io/kubernetes"); err != nil {
		return err
	}
	b.kube = strings.TrimPrefix(cmp.Or(b.kubernetes, b.kube), "v")
	if err := b.compile(ctx, runtime.GOARCH); err != nil {
		return err
	}
	text, err := b.output(ctx, nil, b.program("hactl"), "version", "-o", "json")
	if err != nil {
		return err
	}
	var is struct{ Version string }
	if err := json.Unmarshal([]byte(text), &is); err != nil {
		return fmt.Errorf("hactl version: %w", err)
	}
	tags, err := b.output(ctx, nil, "git", "tag", "--points-at", "HEAD")
	if err != nil {
		return err
	}
	changes, err := b.output(ctx, nil, "git", "status", "--porcelain")
	if err != nil {
		return err
	}
	if b.version, err = versionOf(is.Version, strings.Fields(tags), changes != "", b.commit, b.time, b.release); err != nil {
		return err
	}
	b.version = cmp.Or(b.options.version, b.version)
	return nil
}

// versionOf returns the packages' version, without a "v". This is the tree's version if the commit has
// the tag for it, and otherwise one that sorts before it.
func versionOf(tree string, tags []string, changed bool, commit string, at time.Time, release bool) (string, error) {
	plain := strings.TrimPrefix(tree, "v")
	if slices.Contains(tags, tree) && !changed {
		return plain, nil
	}
	if release {
		switch {
		case changed:
			return "", fmt.Errorf("there are changes that are in no commit: git status")
		case len(tags) > 0:
			return "", fmt.Errorf("the tag is %s, but Release in internal/base/version/version.go says %s", strings.Join(tags, ", "), plain)
		default:
			return "", fmt.Errorf("this commit has no tag; for a release: git tag -a %s", tree)
		}
	}
	// "g" because semver does not allow a number that begins with 0.
	return fmt.Sprintf("%s-git%s.g%.7s", plain, at.Format("20060102150405"), commit), nil
}

// program returns the path of a program that was built for this machine.
func (b *build) program(name string) string {
	return filepath.Join(b.stage, runtime.GOARCH, "bin", name)
}

// compile builds hactl and podmaster for an architecture, like the Makefile.
func (b *build) compile(ctx context.Context, arch string) error {
	bin := filepath.Join(b.stage, arch, "bin")
	if _, err := os.Stat(bin); err == nil {
		return nil
	}
	fmt.Fprintf(os.Stderr, "packages: compiling hactl and podmaster for %s\n", arch)
	for program, tags := range map[string]string{"hactl": "", "podmaster": "grpcnotrace,urfave_cli_no_docs"} {
		if err := b.goBuild(ctx, "linux", arch, tags, filepath.Join(bin, program)); err != nil {
			return err
		}
	}
	return nil
}

// goFlags compile as the Makefile does, whatever the caller's environment says.
const goFlags = "GOFLAGS=-trimpath -gcflags=all=-dwarf=false"

// goBuild builds the program of cmd/ that has the name of the file to.
func (b *build) goBuild(ctx context.Context, system, arch, tags, to string) error {
	env := []string{"GOOS=" + system, "GOARCH=" + arch, "CGO_ENABLED=0", goFlags, "GOAMD64=", "GOARM64="}
	stamp := "-s -w -X github.com/hactl/hactl/internal/base/version.commit=" + b.commit
	if system == "linux" { // macOS wants the UUID that the linker derives from the build ID
		stamp += " -buildid="
	}
	_, err := b.output(ctx, env, "go", "build", "-buildvcs=false", "-tags", tags, "-ldflags", stamp, "-o", to, "./cmd/"+filepath.Base(to))
	return err
}

// sets are the other projects' programs: kubebin's name for them, which is also their folder, and the
// package that has them.
var sets = []struct{ name, pkg string }{{"kube", "hactl-kube"}, {"node", "hactl-node"}, {"cni", "hactl-node"}}

// ofKubernetes reports whether a package has Kubernetes' programs, and so its version.
func ofKubernetes(name string) bool { return name == "hactl-kube" || name == "hactl-node" }

// fill copies everything that packages.yaml names into the folder for an architecture.
func (b *build) fill(ctx context.Context, arch string) error {
	dir := filepath.Join(b.stage, arch)
	if err := b.compile(ctx, arch); err != nil {
		return err
	}
	for _, set := range sets {
		if !b.wants(set.pkg) {
			continue
		}
		built, err := b.output(ctx, nil, "go", "run", "./tools/kubebin", "--download", "--arch", arch, "--version", b.kubernetes, set.name)
		if err != nil {
			return err
		}
		if err := os.Symlink(built, filepath.Join(dir, set.name)); err != nil {
			return err
		}
	}
	if err := os.CopyFS(filepath.Join(dir, "files"), os.DirFS("files")); err != nil {
		return err
	}
	unit, err := os.ReadFile(filepath.Join(b.root, "deploy", "systemd", "podmaster@.service"))
	if err != nil {
		return err
	}
	if err := write(filepath.Join(dir, "units", "podmaster@.service"), bytes.ReplaceAll(unit, []byte("/usr/local/bin/"), []byte("/usr/bin/"))); err != nil {
		return err
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		text, err := b.output(ctx, nil, b.program("hactl"), "completion", shell)
		if err != nil {
			return err
		}
		if err := write(filepath.Join(dir, "completion", "hactl."+shell), []byte(text+"\n")); err != nil {
			return err
		}
	}
	if err := b.manual(ctx, filepath.Join(dir, "man")); err != nil {
		return err
	}
	if err := copyPages(b.root, filepath.Join(dir, "doc")); err != nil {
		return err
	}
	return b.copyrights(ctx, dir)
}

// write creates a file, and the folders above it.
func write(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}
