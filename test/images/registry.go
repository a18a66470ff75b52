package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

// Mirror is the lab's registry, as images.mirror names it.
const Mirror = "http://" + registryAddress

const registryAddress = "10.245.1.1:5000"

// Registry is Debian's docker-registry at the lab's own end of its network. It has each image under
// its repository, whichever registry its name begins with.
type Registry struct{ dir string }

// OpenRegistry returns the registry that StartRegistry has started in a lab.
func OpenRegistry(lab *hosts.Lab) *Registry {
	return &Registry{filepath.Join(lab.Dir(), "registry")}
}

// StartRegistry starts an empty registry, which ends with the lab.
func StartRegistry(ctx context.Context, lab *hosts.Lab) (*Registry, error) {
	tree, err := hosts.Unpacked(ctx, tools())
	if err != nil {
		return nil, err
	}
	r, config := OpenRegistry(lab), filepath.Join(lab.Dir(), "registry.yaml")
	text := fmt.Sprintf("{version: 0.1, http: {addr: %q}, storage: {filesystem: {rootdirectory: %q}}, log: {level: warn}}",
		registryAddress, r.dir)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	ended, err := lab.Serve(filepath.Join(tree, "usr/bin/docker-registry"), "serve", config)
	if err != nil {
		return nil, err
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		conn, err := lab.DialContext(ctx, "tcp", registryAddress)
		if err == nil {
			return r, conn.Close()
		}
		select {
		case err := <-ended:
			return nil, err
		case <-ctx.Done():
			return nil, errors.Join(err, context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// Push builds images and adds them to the registry.
func (r *Registry) Push(ctx context.Context, images ...Image) error {
	built, err := Build(ctx, images...)
	if err != nil {
		return err
	}
	for _, i := range built {
		if err := r.push(i); err != nil {
			return fmt.Errorf("push %s: %w", i.Name, err)
		}
	}
	return nil
}

// push writes an image in the layout of docker-registry's storage. The blobs are links to the cache, because
// an upload would copy and hash them for each lab.
func (r *Registry) push(i Built) error {
	repository, tag, err := split(i.Name)
	if err != nil {
		return err
	}
	dir := func(path ...string) string {
		name := filepath.Join(r.dir, "docker/registry/v2", filepath.Join(path...))
		err = errors.Join(err, os.MkdirAll(name, 0o755))
		return name
	}
	refer := func(d descriptor, from string) {
		file := filepath.Join(dir("repositories", repository, from), "link")
		err = errors.Join(err, os.WriteFile(file, []byte(d.Digest), 0o644))
	}
	add := func(d descriptor, kind string) {
		sum := filepath.Base(d.file)
		linkErr := os.Symlink(d.file, filepath.Join(dir("blobs/sha256", sum[:2], sum), "data"))
		if !errors.Is(linkErr, fs.ErrExist) {
			err = errors.Join(err, linkErr)
		}
		refer(d, kind+"/sha256/"+sum)
	}
	for _, d := range i.blobs {
		add(d, "_layers")
	}
	add(i.manifest, "_manifests/revisions")
	refer(i.manifest, "_manifests/tags/"+tag+"/current")
	return err
}
