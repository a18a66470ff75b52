package staticpod

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/config/layout"
)

// The arguments with which podmaster is a wrapper, and a container's entry.
const (
	RunArg   = "__pod"
	EnterArg = "__pod-entry"
)

// Pod is a statically linked program that runs in the namespace kube-system, on the host's network.
// It sees the files that its command line names, those that these name, and those beside them.
type Pod struct {
	Layout    layout.Layout
	Podmaster string   // the path of that program
	Name      string   // the kubelet appends the node's
	Command   []string // the absolute path of the program, then its arguments
	Image     string   // any, since nothing in it is used
	CPU       string   // the request, such as 100m; empty: none
	Ready     string   // the URL of the readiness probe; empty: none
	Writes    []string // directories that it may change
}

// Wrapper returns the command line that calls Run.
func (p Pod) Wrapper() []string {
	args := slices.Concat([]string{p.Podmaster, RunArg}, p.Layout.RootArgs())
	add := func(name string, values ...string) {
		for _, v := range values {
			if v != "" {
				args = append(args, "--"+name, v)
			}
		}
	}
	add("name", p.Name)
	add("image", p.Image)
	add("cpu", p.CPU)
	add("ready", p.Ready)
	add("write", p.Writes...)
	return slices.Concat(args, []string{"--"}, p.Command)
}

// InUnit reports whether the text of a unit file runs a wrapper.
func InUnit(text []byte) bool { return bytes.Contains(text, []byte(" "+RunArg+" ")) }

// Parse is the inverse of Wrapper.
func Parse(argv []string) (p Pod, err error) {
	if len(argv) < 2 || argv[1] != RunArg {
		return p, errors.New("not the command line of a static pod")
	}
	f := flag.NewFlagSet(RunArg, flag.ContinueOnError)
	f.SetOutput(io.Discard)
	for name, to := range map[string]*string{"root": &p.Layout.Root, "name": &p.Name, "image": &p.Image, "cpu": &p.CPU, "ready": &p.Ready} {
		f.StringVar(to, name, "", "")
	}
	f.Func("write", "", func(dir string) error { p.Writes = append(p.Writes, dir); return nil })
	if err := f.Parse(argv[2:]); err != nil {
		return p, err
	}
	p.Podmaster, p.Command = argv[0], f.Args()
	if p.Name == "" || p.Name != filepath.Base(p.Name) || p.Image == "" || len(p.Command) == 0 || !filepath.IsAbs(p.Command[0]) {
		return p, errors.New("want --name NAME --image IMAGE -- /PROGRAM [ARGUMENT...]")
	}
	return p, nil
}

// Manifests is the kubelet's staticPodPath.
func Manifests(l layout.Layout) string { return filepath.Join(l.Kubernetes(), "manifests") }

// manifestFile differs from kubeadm's, by which preflight knows another control plane.
func manifestFile(l layout.Layout, name string) string {
	return filepath.Join(Manifests(l), "hactl-"+name+".json")
}

// runtimeDir has a pod's sockets and its record. It is never removed, because containers have it mounted.
func runtimeDir(l layout.Layout, name string) string {
	return filepath.Join(l.Run(), "static-pods", name)
}

// The files in a runtimeDir.
const (
	entrySocket  = "entry.sock"
	notifySocket = "notify.sock"
	recordFile   = "pid"
)
