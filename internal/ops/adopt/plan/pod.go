package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// The components of kubeadm's control plane, by the names of their programs.
const (
	Etcd              = "etcd"
	APIServer         = config.KubeAPIServer
	ControllerManager = config.KubeControllerManager
	Scheduler         = config.KubeScheduler
)

// Components lists those programs.
func Components() []string { return []string{Etcd, APIServer, ControllerManager, Scheduler} }

// Pod is the part of a static pod, or of its mirror in the API, that matters here.
type Pod struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct {
		NodeName                   string
		Containers, InitContainers []container
		Volumes                    []struct {
			Name     string
			HostPath struct{ Path string }
		}
	}
}

type container struct {
	Image         string
	Command, Args []string
	Env           []struct{ Name, Value string }
	VolumeMounts  []struct{ Name, MountPath string }
}

// Argv is the command line of the pod's first container.
func (p Pod) Argv() []string {
	if len(p.Spec.Containers) == 0 {
		return nil
	}
	return slices.Concat(p.Spec.Containers[0].Command, p.Spec.Containers[0].Args)
}

// Component is the name of the program that the pod runs; empty: it is none of Components.
func (p Pod) Component() string {
	if argv := p.Argv(); len(argv) > 0 && slices.Contains(Components(), path.Base(argv[0])) {
		return path.Base(argv[0])
	}
	return ""
}

// Flag returns the value of one of the program's flags.
func (p Pod) Flag(name string) string {
	flags, _ := parseFlags(p.Argv())
	return flags[name]
}

// tag is that of the first container's image.
func (p Pod) tag() string {
	image, _, _ := strings.Cut(p.Spec.Containers[0].Image, "@")
	_, tag, _ := strings.Cut(path.Base(image), ":")
	return tag
}

// podDependencies lists what the program would miss outside its pod.
func (p Pod) podDependencies() (all []string) {
	if len(p.Spec.Containers)+len(p.Spec.InitContainers) > 1 {
		all = append(all, "it has more than one container")
	}
	c := p.Spec.Containers[0]
	for _, env := range c.Env {
		if !isProxyVariable(env.Name) || env.Value == "" {
			all = append(all, "it sets the variable "+env.Name)
		}
	}
	sources := map[string]string{}
	for _, v := range p.Spec.Volumes {
		sources[v.Name] = v.HostPath.Path
	}
	for _, m := range c.VolumeMounts {
		if path.Clean(sources[m.Name]) != path.Clean(m.MountPath) {
			all = append(all, fmt.Sprintf("its %s is not the machine's", m.MountPath))
		}
	}
	_, faults := parseFlags(p.Argv())
	return append(all, faults...)
}

// parseFlags returns the flags of a command line by name, and what keeps them from being a map.
func parseFlags(argv []string) (flags map[string]string, faults []string) {
	flags = map[string]string{}
	for _, arg := range argv[min(1, len(argv)):] {
		name, value, hasValue := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		if _, twice := flags[name]; twice {
			faults = append(faults, "it has --"+name+" twice")
		}
		if !strings.HasPrefix(arg, "--") {
			faults = append(faults, fmt.Sprintf("its argument %q is not of the form --name=value", arg))
		} else if hasValue {
			flags[name] = value
		} else {
			flags[name] = "true"
		}
	}
	return flags, faults
}
