package staticpod

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// mount is a path of the host in a container.
type mount struct {
	at       string
	from     string // empty: an empty directory
	writable bool
}

func (m mount) volume(name string) object {
	if m.from == "" {
		return object{"name": name, "emptyDir": object{}}
	}
	return object{"name": name, "hostPath": object{"path": m.from}}
}

// trusted are the directories in which distributions keep the public CAs.
var trusted = []string{"/etc/ssl/certs", "/etc/pki", "/etc/ca-certificates", "/usr/share/ca-certificates", "/usr/local/share/ca-certificates"}

// mounts returns what the pod gets of the files that this process sees. Programs are mounted from where
// their links lead now, so another version makes another manifest.
func (p Pod) mounts() ([]mount, error) {
	var all []mount
	for _, m := range []mount{{at: entryPath, from: p.Podmaster}, {at: p.Command[0], from: p.Command[0]}} {
		var err error
		if m.from, err = filepath.EvalSymlinks(m.from); err != nil {
			return nil, fmt.Errorf("mount a program: %w", err)
		}
		all = append(all, m)
	}
	var shown []string
	show := func(path string, writable bool) {
		if _, err := os.Stat(path); err == nil && !slices.ContainsFunc(shown, func(dir string) bool { return within(path, dir) }) {
			shown, all = append(shown, path), append(all, mount{path, path, writable})
			all = append(all, masks(path)...)
		}
	}
	for _, dir := range p.Writes {
		show(dir, true)
	}
	for _, path := range p.readable() {
		show(path, false)
	}
	// Runtimes mount in this order.
	slices.SortStableFunc(all, func(a, b mount) int { return strings.Compare(a.at, b.at) })
	return slices.CompactFunc(all, func(a, b mount) bool { return a.at == b.at }), nil
}

// readable returns the paths to mount for reading, each before those below it.
func (p Pod) readable() []string {
	paths := []string{runtimeDir(p.Layout, p.Name)}
	for _, dir := range trusted {
		paths = append(paths, p.Layout.Under(dir))
	}
	for _, path := range p.named() {
		target, _ := filepath.EvalSymlinks(path) // named has found it
		paths = append(paths, p.mountSource(path), p.mountSource(cmp.Or(target, path)))
	}
	slices.Sort(paths)
	return slices.DeleteFunc(paths, shallow)
}

// named returns the existing paths on the command line, and those in the files among them, such as a
// webhook's kubeconfig or a KMS plugin's socket. Files that the pod can write do not count.
func (p Pod) named() (paths []string) {
	add := func(path string) {
		path = filepath.Clean(path)
		ignored := slices.ContainsFunc(slices.Concat(p.Writes, []string{"/dev", "/proc"}), func(dir string) bool { return within(path, dir) })
		if _, err := os.Stat(path); err == nil && filepath.IsAbs(path) && !ignored && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	for _, arg := range p.Command[1:] {
		for _, word := range strings.FieldsFunc(arg, func(r rune) bool { return strings.ContainsRune("=,:", r) }) {
			add(word)
		}
	}
	for i := 0; i < len(paths); i++ {
		if fi, err := os.Stat(paths[i]); err != nil || !fi.Mode().IsRegular() || fi.Size() > 1<<20 {
			continue
		}
		text, _ := os.ReadFile(paths[i]) // the program could not read it either
		for _, m := range pathValue.FindAllStringSubmatch(string(text), -1) {
			add(m[2])
			if m[1] != "" {
				add(filepath.Dir(m[2])) // its server may start later
			}
		}
	}
	return paths
}

// pathValue matches a value in YAML or JSON that is an absolute path, or the address of a Unix socket.
var pathValue = regexp.MustCompile(`(?:: +["']?|":")(unix://)?(/[^\s"',}]+)`)

// mountSource returns what to mount for a file: its directory, because a mounted file would not be seen to
// be replaced. Kubernetes' own files name each other.
func (p Pod) mountSource(path string) string {
	if within(path, p.Layout.Kubernetes()) {
		return p.Layout.Kubernetes()
	}
	if fi, err := os.Stat(path); err != nil || fi.IsDir() || shallow(filepath.Dir(path)) {
		return path
	}
	return filepath.Dir(path)
}

// shallow reports whether path is a directory such as / or /etc, in which the runtime has its own mounts.
func shallow(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.IsDir() && filepath.Dir(path) == "/"
}

func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// maskDepth is how many levels masks descends. Keys are at most two below a mounted directory.
const maskDepth = 3

// masks covers what systemd has made inaccessible below dir, which it does with nodes of mode 0.
func masks(dir string) (all []mount) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return nil //nolint:nilerr // what cannot be listed has no files to hide
		}
		fi, err := d.Info()
		hidden := err == nil && fi.Mode().Perm() == 0
		switch {
		case hidden && d.IsDir():
			all = append(all, mount{at: filepath.Join(dir, name)})
		case hidden:
			all = append(all, mount{at: filepath.Join(dir, name), from: os.DevNull})
		}
		descend := !hidden && strings.Count(name, "/") < maskDepth
		if d.IsDir() && !descend {
			return fs.SkipDir
		}
		return nil
	})
	return all
}
