package kubeadm

import (
	"fmt"
	"path"
	"regexp"
	"strings"
)

// mounts has the machine's paths by those in a pod.
type mounts map[string]string

// absolutePath matches the paths in a flag's value, which may be a list, or a socket's URL.
var absolutePath = regexp.MustCompile(`(^|,|^unix://)(/[^,:]*)`)

// args removes and returns a component's flags. hactl's units see the machine's files, so a path that only the pod
// had becomes the machine's.
func (r *Result) args(doc *document, section string) map[string]string {
	m := mounts{}
	for _, own := range []string{"/etc/kubernetes/pki", "/etc/kubernetes/scheduler.conf", "/etc/kubernetes/controller-manager.conf", "/etc/ssl/certs"} {
		m[own] = own // kubeadm mounts these itself
	}
	component, _ := doc.fields[section].(map[string]any)
	volumes, _ := component["extraVolumes"].([]any)
	for _, item := range volumes {
		volume, _ := item.(map[string]any)
		inPod, _ := volume["mountPath"].(string)
		onMachine, _ := volume["hostPath"].(string)
		inPod, onMachine = path.Clean(inPod), path.Clean(onMachine)
		if !path.IsAbs(inPod) || !path.IsAbs(onMachine) {
			continue
		}
		m[inPod] = onMachine
		if inPod != onMachine {
			const note = "%s's %s is the machine's %s: the flags now say so, but change such paths in your files yourself"
			r.Notes = append(r.Notes, fmt.Sprintf(note, section, inPod, onMachine))
		}
	}
	args := doc.args(section + ".extraArgs")
	for name, value := range args {
		if name == "etcd-prefix" {
			continue
		}
		args[name] = absolutePath.ReplaceAllStringFunc(value, func(match string) string {
			parts := absolutePath.FindStringSubmatch(match)
			return parts[1] + m.onMachine(parts[2])
		})
	}
	return args
}

// onMachine returns the machine's path for a pod's, by the innermost mount.
func (m mounts) onMachine(file string) string {
	clean := path.Clean(file)
	for dir := clean; dir != "/"; dir = path.Dir(dir) {
		if source, mounted := m[dir]; mounted {
			return path.Join(source, strings.TrimPrefix(clean, dir))
		}
	}
	return file
}
