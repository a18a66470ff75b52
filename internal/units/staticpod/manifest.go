package staticpod

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// object is part of a Pod. Kubernetes' types would double the size of podmaster.
type object = map[string]any

// entryPath is where containers have podmaster.
const entryPath = "/podmaster"

// render returns the manifest of a pod whose entry shows that ticket. Its labels are kubeadm's. It has no
// liveness probe, because the watchdog and podmaster decide what hangs.
func (p Pod) render(mounts []mount, ticket, suffix string) ([]byte, error) {
	command := []string{entryPath, EnterArg, runtimeDir(p.Layout, p.Name), ticket}
	command = append(command, p.Command...)
	for i := range command {
		command[i] = strings.ReplaceAll(command[i], "$", "$$") // the kubelet expands $(NAME)
	}
	var volumes, mounted []object
	for i, m := range mounts {
		name := "host-" + strconv.Itoa(i)
		volumes = append(volumes, m.volume(name))
		mounted = append(mounted, object{"name": name, "mountPath": m.at, "readOnly": !m.writable})
	}
	container := object{
		"name": p.Name, "image": p.Image, "imagePullPolicy": "IfNotPresent", "command": command, "volumeMounts": mounted,
		"securityContext": object{
			"runAsUser": 0, "runAsGroup": 0, "capabilities": object{"drop": []string{"ALL"}},
			"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "seccompProfile": object{"type": "RuntimeDefault"},
		},
	}
	if p.CPU != "" {
		container["resources"] = object{"requests": object{"cpu": p.CPU}}
	}
	if p.Ready != "" {
		u, err := url.Parse(p.Ready)
		if err != nil {
			return nil, fmt.Errorf("readiness probe: %w", err)
		}
		get := object{"scheme": strings.ToUpper(u.Scheme), "host": u.Hostname(), "port": json.Number(u.Port()), "path": u.Path}
		container["readinessProbe"] = object{"httpGet": get, "periodSeconds": 2, "timeoutSeconds": 15}
	}
	return json.MarshalIndent(object{
		"apiVersion": "v1", "kind": "Pod",
		"metadata": object{"name": p.Name + suffix, "namespace": "kube-system", "labels": object{"component": p.Name, "tier": "control-plane"}},
		"spec": object{
			"hostNetwork": true, "priorityClassName": "system-node-critical", "priority": 2000001000, "enableServiceLinks": false,
			// The first process of a namespace would ignore the pipe's SIGKILL.
			"shareProcessNamespace": true,
			"containers":            []object{container}, "volumes": volumes,
		},
	}, "", "  ")
}

// manifest is what a wrapper wants the kubelet to run.
type manifest struct {
	file string
	text []byte
	// ticket tells this manifest's containers from those of earlier ones. A new ticket makes a new pod.
	ticket string
}

// newManifest returns a manifest with a new ticket. The pod's name gets the suffix.
func (p Pod) newManifest(mounts []mount, suffix string) (manifest, error) {
	return p.manifestWith(mounts, "ticket-"+rand.Text()[:16], suffix)
}

func (p Pod) manifestWith(mounts []mount, ticket, suffix string) (manifest, error) {
	text, err := p.render(mounts, ticket, suffix)
	return manifest{manifestFile(p.Layout, p.Name), text, ticket}, err
}

var ticketPattern = regexp.MustCompile(`ticket-[A-Z2-7]{16}`)

// inherit returns the manifest of an earlier wrapper, if that is for the same pod. The kubelet then
// restarts its container, and keeps the previous one's log.
func (p Pod) inherit(mounts []mount) (manifest, bool) {
	have, err := os.ReadFile(manifestFile(p.Layout, p.Name))
	if err != nil {
		return manifest{}, false
	}
	m, err := p.manifestWith(mounts, string(ticketPattern.Find(have)), "")
	return m, err == nil && bytes.Equal(m.text, have)
}

// install writes the file if it is missing or differs, and reports whether it did.
func (m manifest) install() (bool, error) {
	if have, err := os.ReadFile(m.file); err == nil && bytes.Equal(have, m.text) {
		return false, nil
	}
	return true, atomicfile.Write(m.file, m.text, 0o600)
}
