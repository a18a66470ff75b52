package master

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// Reference is a path in the configuration, or in a file that the configuration names.
type Reference struct {
	Path string // absolute and clean
	By   string // the field or the file that has it
	// Needed: a Kubernetes component does not start without the file. Otherwise the path may be
	// anything, such as the output of a singleton.
	Needed bool
}

// FileSource is where named files are read: this machine, or a backup.
type FileSource interface {
	// Read returns the content of a regular file, and whether there is one.
	Read(path string) ([]byte, bool)
	// List returns the paths in a directory.
	List(dir string) []string
}

// Archived are the files of a backup, by their paths relative to the root.
type Archived map[string][]byte

// Read implements FileSource.
func (a Archived) Read(path string) ([]byte, bool) {
	data, ok := a[relative(path)]
	return data, ok
}

// List implements FileSource.
func (a Archived) List(dir string) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if filepath.Dir("/"+name) == dir {
			paths = append(paths, "/"+name)
		}
	}
	return paths
}

// Disk are the files below a root directory. Files too large for a backup count as missing.
type Disk layout.Layout

// largestFile is the size above which a file is no configuration, and does not fit into a backup.
const largestFile = 16 << 20

// Read implements FileSource.
func (d Disk) Read(path string) ([]byte, bool) {
	path = layout.Layout(d).Under(path)
	if fi, err := os.Stat(path); err != nil || !fi.Mode().IsRegular() || fi.Size() > largestFile {
		return nil, false
	}
	data, err := os.ReadFile(path)
	return data, err == nil
}

// List implements FileSource.
func (d Disk) List(dir string) (paths []string) {
	entries, _ := os.ReadDir(layout.Layout(d).Under(dir)) // without the directory there are no files
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}

// NamedFiles returns the paths of References on this machine. It leaves out directories, sockets and
// devices, but not files that are missing or hidden from this process.
func NamedFiles(c *config.Cluster) (paths []string) {
	for _, r := range References(c, Disk{}) {
		if fi, err := os.Stat(r.Path); err != nil || fi.Mode().IsRegular() {
			paths = append(paths, r.Path)
		}
	}
	return paths
}

// References returns every file that c names, sorted by path: in a field, in a component's extraArgs,
// in a singleton's command, or through another such file, as an admission configuration names a
// kubeconfig and that a key. It leaves out the certificates and kubeconfigs that each master issues
// for itself.
func References(c *config.Cluster, from FileSource) []Reference {
	found := map[string]Reference{}
	var add func(Reference)
	add = func(r Reference) {
		r.Path = filepath.Join("/", r.Path) // the units' working directory
		old, seen := found[r.Path]
		becomesNeeded := r.Needed && !old.Needed
		if known := seen && !becomesNeeded; known || issued(r.Path) {
			return
		}
		found[r.Path] = r
		text, _ := from.Read(r.Path)
		editPaths(r.Path, text, func(key, path string) string {
			paths := []string{path}
			if key == manifestsKey {
				paths = from.List(filepath.Clean(path))
			}
			for _, path := range paths {
				add(Reference{path, r.Path, r.Needed && key != manifestsKey})
			}
			return path
		})
	}
	for _, r := range directReferences(c) {
		if r.Path != "" {
			add(r)
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Reference) int { return strings.Compare(a.Path, b.Path) })
}

func directReferences(c *config.Cluster) []Reference {
	a := c.APIServer
	all := []Reference{
		{config.OnMachine(c.Images.CAFile), "images.caFile", false},
		{config.OnMachine(c.Images.CredentialsFile), "images.credentialsFile", false},
		{config.OnMachine(c.Proxy.CredentialsFile), "proxy.credentialsFile", false},
	}
	for _, f := range c.MastersFiles() {
		unused := f.Name == "apiServer.abacPolicyFile" && !slices.Contains(a.Authorizers(), "ABAC")
		all = append(all, Reference{*f.Path, f.Name, strings.HasPrefix(f.Name, "apiServer.") && !unused})
	}
	flags := func(by string, args map[string]string) {
		for _, flag := range slices.Sorted(maps.Keys(args)) {
			editFlag(flag, args[flag], func(path string) string {
				all = append(all, Reference{path, by + flag, true})
				return path
			})
		}
	}
	flags("apiServer.extraArgs.", a.ExtraArgs)
	for _, arg := range slices.Concat(c.FrontDoor.VIPHooks.Take, c.FrontDoor.VIPHooks.Release) {
		for _, path := range pathsInArgument(arg) {
			all = append(all, Reference{path, "frontDoor.vipHooks", false})
		}
	}
	for _, s := range c.Singletons {
		flags(s.Name+"'s extraArgs.", s.ExtraArgs)
		for _, arg := range s.Command {
			for _, path := range pathsInArgument(arg) {
				all = append(all, Reference{path, s.Name + "'s command", false})
			}
		}
	}
	return all
}

// fileFlag matches the flags of Kubernetes' components that name a file to be read.
var fileFlag = regexp.MustCompile(`(file|config|-key|-certificate|-authority|-manifest)$|-filepath-`)

// editFlag returns the value of a component's flag, with each file in it replaced by edit's result.
func editFlag(flag, value string, edit func(path string) string) string {
	switch {
	case value == "" || flag == "runtime-config" || flag == "log-file" || !fileFlag.MatchString(flag):
		return value
	case flag != "tls-sni-cert-key":
		return edit(value)
	}
	pair, _, _ := strings.Cut(value, ":") // CERT,KEY[:NAME,…]
	files := strings.Split(pair, ",")
	for i, file := range files {
		files[i] = edit(strings.TrimSpace(file))
	}
	return strings.Join(files, ",") + value[len(pair):]
}

// notFiles matches the paths in a command that cannot be its input.
var notFiles = regexp.MustCompile(`^/(/|$|(dev|proc|sys|var/log)/)`)

// pathsInArgument returns what may be absolute paths in an argument of any program: all of it, the
// value of --flag=VALUE, and the words of a list or a shell command.
func pathsInArgument(arg string) []string {
	_, value, _ := strings.Cut(arg, "=")
	words := strings.FieldsFunc(arg, func(r rune) bool { return strings.ContainsRune(" \t\n\"'=,:;|&<>()@", r) })
	return slices.DeleteFunc(append(words, arg, value), func(word string) bool {
		return !filepath.IsAbs(word) || notFiles.MatchString(word) || strings.ContainsAny(word, "\n\x00")
	})
}

// manifestsKey names a directory of admission policies.
const manifestsKey = "staticManifestsDir"

// namesFile reports whether a key below parent has a path in one of Kubernetes' configuration files.
func namesFile(parent, key string) bool {
	switch key {
	case "certificate-authority", "client-certificate", "client-key", "tokenFile": // a kubeconfig
		return true
	case "kubeConfigFile", "kubeconfig", manifestsKey: // authorization, admission, the scheduler
		return true
	case "caBundle", "clientCert", "clientKey", "caFile", "certFile", "keyFile": // egress, the scheduler's extenders
		return parent == "tlsConfig"
	}
	return key == "path" && parent == "plugins" // admission
}

// editPaths returns the document in a YAML or JSON file, with each path in it replaced by edit's
// result; nil if it has no paths. edit gets absolute paths. It drops a kubeconfig's credential plugins.
func editPaths(file string, text []byte, edit func(key, path string) string) (doc any) {
	if yaml.Unmarshal(text, &doc) != nil {
		return nil
	}
	edited := false
	walkKeys("", doc, func(parent, key string, in map[string]any) {
		if path, _ := in[key].(string); path != "" && namesFile(parent, key) {
			if !filepath.IsAbs(path) {
				path = filepath.Join(filepath.Dir(file), path)
			}
			in[key], edited = edit(key, path), true
		} else if parent == "user" && key == "exec" {
			delete(in, key)
			edited = true
		}
	})
	if !edited {
		return nil
	}
	return doc
}

// walkKeys calls visit for each key of each mapping in a document, before it descends into the key's value.
func walkKeys(parent string, node any, visit func(parent, key string, in map[string]any)) {
	switch node := node.(type) {
	case []any:
		for _, item := range node {
			walkKeys(parent, item, visit)
		}
	case map[string]any:
		for key := range node {
			visit(parent, key, node)
			walkKeys(key, node[key], visit)
		}
	}
}

// issued reports whether each master issues the file at path for itself.
func issued(path string) bool {
	var l layout.Layout
	if name, ok := strings.CutPrefix(path, l.PKI()+"/"); ok && slices.Contains(pki.SharedFiles(), name) {
		return false
	}
	return slices.Contains(pki.Kubeconfigs(l.Kubernetes()), path) || path == filepath.Join(l.PKI(), pki.SignerFile) ||
		slices.ContainsFunc(pki.Secrets(l.PKI(), l.Kubernetes()), func(s pki.Secret) bool {
			return path == s.Path || path == strings.TrimSuffix(s.Path, ".key")+".crt" || strings.HasPrefix(path, s.Path+"/")
		})
}
