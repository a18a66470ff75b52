package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/images"
)

// Needs is what a node needs of containerd.
type Needs struct {
	// Pause is the sandbox image. It only replaces another version of Kubernetes' own.
	Pause string
	// Images has the mirrors. CAs and Logins are the content of its files.
	Images config.Images
	CAs    []byte
	Logins map[string]images.Login
	// Proxy has the variables for an HTTP proxy, as KEY=VALUE.
	Proxy []string
	// PluginDir is where containerd must look for CNI plugins; empty: wherever it does now.
	PluginDir string
	// SystemdCgroup selects systemd's cgroup driver, unless the configuration names a driver.
	SystemdCgroup bool
}

// defaultHosts is the usual directory of the registries' settings.
const defaultHosts = "/etc/containerd/certs.d"

type table = map[string]any

// document is a configuration that is being edited.
type document struct {
	root    table
	changes []string // in words
	err     error
}

// merged is the result of merge.
type merged struct {
	text    []byte
	changes []string // empty: the configuration had everything
	hosts   string   // the directory of the registries' settings; empty: there is none
	plugin  string   // the one that pulls images
	sandbox string   // the sandbox image
}

// merge returns the configuration text with n.
func merge(text []byte, n Needs) (merged, error) {
	d := &document{root: table{}}
	if err := toml.Unmarshal(text, &d.root); err != nil {
		if at, ok := errors.AsType[*toml.DecodeError](err); ok {
			line, _ := at.Position()
			err = fmt.Errorf("line %d: %w", line, err)
		}
		return merged{}, err
	}
	d.enableCRI()
	runtime, images, sandbox := "io.containerd.grpc.v1.cri", "io.containerd.grpc.v1.cri", []string{"sandbox_image"}
	if d.version() >= 3 {
		runtime, images, sandbox = "io.containerd.cri.v1.runtime", "io.containerd.cri.v1.images", []string{"pinned_images", "sandbox"}
	}
	sandbox = append([]string{"plugins", images}, sandbox...)
	d.usePause(n.Pause, sandbox)
	if n.PluginDir != "" {
		d.usePlugins(n.PluginDir, runtime)
	}
	if n.SystemdCgroup {
		d.useSystemd(runtime)
	}
	m := merged{text: text, hosts: d.hostsDir(images, len(n.registries()) > 0), plugin: images, sandbox: d.text(sandbox...)}
	m.changes = d.changes
	if d.err == nil && len(d.changes) > 0 {
		m.text, d.err = toml.Marshal(d.root)
	}
	return m, d.err
}

// get returns the value at a path, or nil.
func (d *document) get(path ...string) any {
	var at any = d.root
	for _, key := range path {
		t, _ := at.(table)
		at = t[key]
	}
	return at
}

func (d *document) text(path ...string) string {
	s, _ := d.get(path...).(string)
	return s
}

// set sets the value at a path, and records the change.
func (d *document) set(value any, path ...string) {
	at, last := d.root, path[len(path)-1]
	for _, key := range path[:len(path)-1] {
		if at[key] == nil {
			at[key] = table{}
		}
		next, ok := at[key].(table)
		if !ok {
			d.err = cmp.Or(d.err, fmt.Errorf("%s is not a table", key))
			return
		}
		at = next
	}
	change := fmt.Sprintf("%s = %v", last, value)
	if at[last] != nil {
		change += fmt.Sprintf(" (was %v)", at[last])
	}
	at[last], d.changes = value, append(d.changes, change)
}

// version returns the version of the format. A file of version 1 becomes one of version 2 if that
// means the same, as with the file from Docker's package.
func (d *document) version() int64 {
	if v, _ := d.get("version").(int64); v >= 2 {
		return v
	}
	plugins, _ := d.get("plugins").(table)
	disabled, _ := d.get("disabled_plugins").([]any)
	required, _ := d.get("required_plugins").([]any)
	if len(plugins)+len(disabled)+len(required) > 0 {
		d.err = cmp.Or(d.err, errors.New("it configures plugins in version 1 of the format, which containerd has deprecated: want version = 2 or 3"))
	}
	d.set(int64(2), "version")
	return 2
}

func (d *document) enableCRI() {
	disabled, _ := d.get("disabled_plugins").([]any)
	others := slices.DeleteFunc(slices.Clone(disabled), func(plugin any) bool {
		name, _ := plugin.(string)
		return name == "cri" || name == "io.containerd.grpc.v1.cri" || strings.HasPrefix(name, "io.containerd.cri.v1.")
	})
	if len(others) < len(disabled) {
		d.set(others, "disabled_plugins")
	}
}

func (d *document) usePause(image string, path []string) {
	have := d.text(path...)
	isDefault := have == "" || strings.HasPrefix(have, "registry.k8s.io/pause:") || strings.HasPrefix(have, "k8s.gcr.io/pause:")
	if have != image && isDefault {
		d.set(image, path...)
	}
}

// usePlugins sets the directory of CNI plugins. From containerd 2.1 on there can be several.
func (d *document) usePlugins(dir, runtime string) {
	one, several := []string{"plugins", runtime, "cni", "bin_dir"}, []string{"plugins", runtime, "cni", "bin_dirs"}
	if dirs, _ := d.get(several...).([]any); len(dirs) > 0 && d.text(one...) == "" {
		if !slices.Contains(dirs, any(dir)) {
			d.set(append([]any{dir}, dirs...), several...)
		}
	} else if d.text(one...) != dir { // also if it is unset: distributions change the default
		d.set(dir, one...)
	}
}

// useSystemd sets the cgroup driver of the default runtime, if that is runc or takes its options.
func (d *document) useSystemd(runtime string) {
	const runc = "io.containerd.runc.v2"
	name := cmp.Or(d.text("plugins", runtime, "containerd", "default_runtime_name"), "runc")
	in := func(keys ...string) []string {
		return append([]string{"plugins", runtime, "containerd", "runtimes", name}, keys...)
	}
	kind := d.text(in("runtime_type")...)
	runcByDefault := kind == "" && name == "runc"
	if isRunc := kind == runc || runcByDefault; d.get(in("options", "SystemdCgroup")...) != nil || !isRunc {
		return
	}
	if kind == "" {
		d.set(runc, in("runtime_type")...) // in containerd 1.x, a runtime's table replaces the default one
	}
	d.set(true, in("options", "SystemdCgroup")...)
}

// hostsDir returns the directory of the registries' settings, after setting one if it is needed.
func (d *document) hostsDir(images string, needed bool) string {
	in := func(key string) []string { return []string{"plugins", images, "registry", key} }
	if dirs := d.text(in("config_path")...); dirs != "" || !needed {
		first, _, several := strings.Cut(dirs, ":")
		if several && needed { // from 2.1 on, pulls take a list for one directory, although containerd config default has one
			d.set(first, in("config_path")...)
		}
		return first
	}
	mirrors, _ := d.get(in("mirrors")...).(table)
	conflict := len(mirrors) > 0
	configs, _ := d.get(in("configs")...).(table)
	for host := range configs {
		conflict = conflict || d.get(append(in("configs"), host, "tls")...) != nil
	}
	if conflict {
		d.err = cmp.Or(d.err, errors.New("mirrors and CAs need registry.config_path, "+
			"which containerd refuses beside registry.mirrors and registry.configs.*.tls: move those to "+defaultHosts))
	}
	d.set(defaultHosts, in("config_path")...)
	return defaultHosts
}
