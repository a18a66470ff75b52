package programs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/internal/kube/binaries"
)

// Set is a group of programs that are built from one nested module, and cached together.
type Set struct {
	Name     string    // its directory in the cache, and part of HACTL_<NAME>_BIN
	Module   string    // path of the nested module
	Version  string    // v1.36.3: what the programs must report, and part of the directory's name
	Programs []Program // in building order
	Tags     string    // build tags, separated by commas
	LDFlags  string    // in addition to -s -w
	Flags    []string  // further arguments of go build
	// Released says that the programs are in Kubernetes' official release, and so can be downloaded instead.
	Released bool
	// Patches change the source of dependencies.
	Patches []Patch
}

// Program is one executable of a set.
type Program struct {
	Name    string // file name
	Package string // import path
	// VersionArgs make it print its version and exit; nil: it cannot.
	VersionArgs []string
	// Command replaces go's subcommand build.
	Command []string
}

// check returns an error unless the binary at path reports the version.
func (p Program) check(ctx context.Context, path, version string) error {
	return binaries.Program{Name: p.Name, VersionArgs: p.VersionArgs}.Check(ctx, path, version)
}

// Kube is the set of Kubernetes components that kube/go.mod in the repository at root pins.
func Kube(root string) (Set, error) {
	return kubernetes(filepath.Join(root, "kube"), "kube", binaries.Names()...)
}

// Node is the kubelet of the same release. Only the lab's tests need it.
func Node(root string) (Set, error) {
	return kubernetes(filepath.Join(root, "kube"), "node", "kubelet")
}

// Before is Kube and Node for the oldest minor release that is tested. Only the lab's upgrade tests need it.
func Before(root string) (Set, error) {
	return kubernetes(filepath.Join(root, "test", "before"), "before", append(binaries.Names(), "kubelet")...)
}

// Between is Kube for the minor release between that and Kube's. Only the lab's upgrade tests need it.
func Between(root string) (Set, error) {
	return kubernetes(filepath.Join(root, "test", "between"), "between", binaries.Names()...)
}

// BetweenNode is the kubelet of Between's release.
func BetweenNode(root string) (Set, error) {
	return kubernetes(filepath.Join(root, "test", "between"), "betweennode", "kubelet")
}

// Kubeadm is kubeadm of Kube's release. Only the tests of hactl adopt need it.
func Kubeadm(root string) (Set, error) {
	return kubeadm(filepath.Join(root, "test", "kubeadm", "upstream"), "kubeadm")
}

// KubeadmOf is kubeadm of the release of Before or Between.
func KubeadmOf(release func(root string) (Set, error)) func(root string) (Set, error) {
	return func(root string) (Set, error) {
		set, err := release(root)
		if err != nil {
			return Set{}, err
		}
		return kubeadm(set.Module, set.Name+"kubeadm")
	}
}

func kubeadm(module, name string) (Set, error) {
	set, err := kubernetes(module, name)
	set.Released = false
	set.Programs = []Program{{Name: "kubeadm", Package: "k8s.io/kubernetes/cmd/kubeadm", VersionArgs: []string{"version", "-o", "short"}}}
	return set, err
}

// kubernetes returns a set of programs of the release that a module pins.
func kubernetes(module, name string, programs ...string) (Set, error) {
	version, err := required(module, "k8s.io/kubernetes")
	if err != nil {
		return Set{}, err
	}
	major, minor, err := majorMinor(version)
	if err != nil {
		return Set{}, fmt.Errorf("read %s: k8s.io/kubernetes %w", filepath.Join(module, "go.mod"), err)
	}
	// The same values as in official builds, but without a date, so that builds with the same key
	// are identical. The module does not contain the commit.
	var ld []string
	for _, pkg := range []string{"k8s.io/component-base/version", "k8s.io/client-go/pkg/version"} {
		for _, kv := range []string{
			"gitVersion=" + version, "gitMajor=" + major, "gitMinor=" + minor,
			"gitTreeState=clean", "gitCommit=",
		} {
			ld = append(ld, "-X "+pkg+"."+kv)
		}
	}
	set := Set{Name: name, Module: module, Version: version, Released: true}
	for _, name := range programs {
		set.Programs = append(set.Programs, Program{Name: name, Package: "k8s.io/kubernetes/cmd/" + name, VersionArgs: binaries.Component(name).VersionArgs})
	}
	// The release's build tags for servers: no test hooks, and no gRPC tracing, which would keep
	// the linker from removing unused code.
	set.Tags = "notest,grpcnotrace"
	set.LDFlags = strings.Join(ld, " ")
	return set, nil
}

// KWOK is the set of test programs that are clients of Kubernetes: kwok, which simulates nodes,
// kwok-stages, which prints the stages for `kwok --config -`, and informer, which follows
// ConfigMaps like a controller and prints what it was told.
func KWOK(root string) (Set, error) {
	module := filepath.Join(root, "test", "kwok")
	version, err := required(module, "sigs.k8s.io/kwok")
	return Set{
		Name: "kwok", Module: module, Version: version,
		Tags:    "grpcnotrace",
		LDFlags: "-X sigs.k8s.io/kwok/pkg/consts.Version=" + version,
		Programs: []Program{
			{Name: "kwok", Package: "sigs.k8s.io/kwok/cmd/kwok", VersionArgs: []string{"--version"}},
			{Name: "kwok-stages", Package: "./stages"},
			{Name: "informer", Package: "./informer"},
		},
	}, err
}

// Peers is the set of stock programs with which hactl is compared: etcd, etcdctl, etcdutl.
func Peers(root string) (Set, error) {
	set, err := etcd(filepath.Join(root, "test", "peers"), "peers")
	for _, tool := range []string{"etcdctl", "etcdutl"} {
		set.Programs = append(set.Programs, Program{Name: tool, Package: "go.etcd.io/etcd/" + tool + "/v3", VersionArgs: []string{"version"}})
	}
	return set, err
}

// OldEtcd is the oldest etcd that hactl adopt takes over.
func OldEtcd(root string) (Set, error) {
	return etcd(filepath.Join(root, "test", "kubeadm", "etcd"), "oldetcd")
}

// etcd returns a set with the etcd that a module pins.
func etcd(module, name string) (Set, error) {
	version, err := required(module, "go.etcd.io/etcd/server/v3")
	return Set{
		Name: name, Module: module, Version: version,
		Tags: "grpcnotrace",
		Programs: []Program{
			{Name: "etcd", Package: "go.etcd.io/etcd/server/v3", VersionArgs: []string{"--version"}},
		},
	}, err
}

// S3 is the set with an S3 server that stores objects in a directory, for tests of backups.
func S3(root string) (Set, error) {
	module := filepath.Join(root, "test", "s3")
	version, err := required(module, "github.com/versity/versitygw")
	return Set{
		Name: "s3", Module: module, Version: version,
		LDFlags:  "-X main.Version=" + version,
		Programs: []Program{{Name: "versitygw", Package: "github.com/versity/versitygw/cmd/versitygw", VersionArgs: []string{"--version"}}},
	}, err
}

// FindRoot returns the root of hactl's repository that contains dir.
func FindRoot(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	for d := dir; ; d = filepath.Dir(d) {
		data, err := os.ReadFile(filepath.Join(d, "go.mod"))
		switch {
		case err == nil && modulePath(string(data)) == "github.com/hactl/hactl":
			return d, nil
		case err != nil && !errors.Is(err, os.ErrNotExist):
			return "", err
		case d == filepath.Dir(d):
			return "", fmt.Errorf("%s is not inside hactl's repository: no directory above it has the go.mod of github.com/hactl/hactl", dir)
		}
	}
}

func modulePath(gomod string) string {
	for line := range strings.Lines(gomod) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == "module" {
			return f[1]
		}
	}
	return ""
}

// required returns the version of path that module's go.mod requires.
func required(module, path string) (string, error) {
	file := filepath.Join(module, "go.mod")
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the pinned version of %s: %w", path, err)
	}
	block := ""
	for line := range strings.Lines(string(data)) {
		line, _, _ = strings.Cut(line, "//")
		f := strings.Fields(line)
		switch {
		case len(f) == 2 && f[1] == "(":
			block = f[0]
		case len(f) == 1 && f[0] == ")":
			block = ""
		case len(f) == 3 && f[0] == "require" && f[1] == path:
			return f[2], nil
		case len(f) == 2 && block == "require" && f[0] == path:
			return f[1], nil
		}
	}
	return "", fmt.Errorf("read the pinned version of %s: %s does not require it", path, file)
}

// majorMinor returns "1", "36" for "v1.36.3".
func majorMinor(version string) (major, minor string, err error) {
	f := strings.SplitN(strings.TrimPrefix(version, "v"), ".", 3)
	if !strings.HasPrefix(version, "v") || len(f) != 3 || f[0] == "" || f[1] == "" {
		return "", "", fmt.Errorf("has version %q, want vMAJOR.MINOR.PATCH", version)
	}
	return f[0], f[1], nil
}
