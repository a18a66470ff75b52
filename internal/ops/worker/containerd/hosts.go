package containerd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/pelletier/go-toml/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/images"
)

// This file is the mirrors and their CAs, which containerd reads again for each pull.

// caFile has the certificates of images.caFile.
const caFile = "/etc/containerd/hactl-ca.crt"

// hostsPath returns the file with a registry's settings.
func hostsPath(dir, registry string) string {
	if registry == config.AnyRegistry {
		registry = "_default"
	}
	return filepath.Join(dir, registry, "hosts.toml")
}

// registries returns those that need a file.
func (n Needs) registries() []string {
	all := slices.Collect(maps.Keys(n.Images.Mirrors))
	if n.Images.Mirror != "" || n.CAs != nil {
		all = append(all, config.AnyRegistry)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// planHosts plans the files in dir, and the removal of earlier ones.
func (e *Edit) planHosts(n Needs, dir string) error {
	e.obsolete, e.Record.Hosts = ownHosts(e.layout, e.Record.Hosts), ""
	if n.CAs != nil {
		cas := append([]byte(ownMark+"images.caFile; changes are lost.\n"), n.CAs...)
		if err := e.planFile(file{caFile, cas, 0o644}, "it trusts the CAs of images.caFile"); err != nil {
			return err
		}
	}
	for _, registry := range n.registries() {
		e.Record.Hosts = hostsPath(dir, config.AnyRegistry)
		if err := config.CheckRegistry(registry); err != nil && registry != config.AnyRegistry { // it becomes a path
			return fmt.Errorf("images.mirrors.%s: %w", registry, err)
		}
		mirrors, itself, err := n.Images.Sources(registry)
		if err != nil {
			return err
		}
		text, err := hostsFile(mirrors, itself, n.CAs != nil)
		if err != nil {
			return err
		}
		mark, change := ownMark+"images in cluster.yaml; changes are lost.\n", fmt.Sprintf("the mirrors of %s are %v", registry, mirrors)
		if n.Images.Mirror != "" {
			mark, change = hostsMark, "images come from "+n.Images.Mirror
		}
		if err := e.planFile(file{hostsPath(dir, registry), append([]byte(mark), text...), 0o644}, change); err != nil {
			return err
		}
	}
	return nil
}

// planFile plans one of hactl's own files, unless it is up to date.
func (e *Edit) planFile(f file, change string) error {
	e.obsolete = slices.DeleteFunc(e.obsolete, func(path string) bool { return path == f.path })
	switch have, err := os.ReadFile(e.layout.Under(f.path)); {
	case err == nil && !bytes.HasPrefix(have, []byte(ownMark)):
		return exitcode.Errorf(exitcode.Refused, "cluster.yaml would replace %s, which hactl did not write", e.layout.Under(f.path)).
			WithHint("move it away, or remove the setting from images; then run the same command again")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case !bytes.Equal(have, f.text):
		e.files, e.Changes = append(e.files, f), append(e.Changes, change)
	}
	return nil
}

// ownHosts returns the files that hactl has written for registries. recorded is Record.Hosts.
func ownHosts(l layout.Layout, recorded string) []string {
	var paths []string
	if recorded != "" {
		dir := filepath.Dir(filepath.Dir(recorded))
		entries, _ := os.ReadDir(l.Under(dir)) // it may be gone
		for _, registry := range entries {
			paths = append(paths, hostsPath(dir, registry.Name()))
		}
	}
	return own(l, append(paths, caFile)...)
}

// hostsFile returns a hosts.toml. containerd tries its hosts in their order, and then its server, which is
// the image's own registry unless the file names another.
func hostsFile(mirrors []*url.URL, itself, ca bool) ([]byte, error) {
	// A mirror's path is a prefix of the repositories' names.
	address := func(u *url.URL) string { return u.Scheme + "://" + images.Host(u.Host) + "/v2" + u.Path }
	trusting := func(t table, scheme string) table {
		if ca && scheme == "https" { // with a CA, containerd would try TLS first
			t["ca"] = caFile
		}
		return t
	}
	server := trusting(table{}, "https")
	if !itself {
		last := mirrors[len(mirrors)-1]
		server = trusting(table{"server": address(last), "override_path": true}, last.Scheme)
	}
	text, err := toml.Marshal(server)
	if err != nil {
		return nil, err
	}
	text = append(text, "\n[host]\n"...) // containerd 1.6 refuses a file without it
	for _, u := range mirrors {          // one by one, because Marshal would sort them
		host, err := toml.Marshal(table{"host": table{address(u): trusting(table{"capabilities": []string{"pull", "resolve"}, "override_path": true}, u.Scheme)}})
		if err != nil {
			return nil, err
		}
		text = append(text, bytes.TrimPrefix(host, []byte("[host]\n"))...)
	}
	return text, nil
}
