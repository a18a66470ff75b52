package images

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/hactl/hactl/test/programs"
)

// Built is an image whose blobs are in the cache.
type Built struct {
	Name     string
	manifest descriptor
	blobs    []descriptor // its configuration, then its layers
}

// descriptor refers to a blob, as in the OCI image format.
type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int64             `json:"size"`
	Annotations map[string]string `json:"annotations,omitempty"`
	file        string
}

type object = map[string]any

// Build makes the images, and first the programs in them that are not in the cache.
func Build(ctx context.Context, images ...Image) ([]Built, error) {
	cache, err := cacheDir()
	if err != nil {
		return nil, err
	}
	built := make([]Built, len(images))
	for n, i := range images {
		if built[n], err = i.build(ctx, cache); err != nil {
			return nil, fmt.Errorf("image %s: %w", i.Name, err)
		}
	}
	return built, nil
}

func cacheDir() (string, error) {
	store, err := programs.New(programs.Config{})
	if err != nil {
		return "", err
	}
	dir := filepath.Join(store.Cache(), "images")
	return dir, os.MkdirAll(dir, 0o755)
}

func (i Image) build(ctx context.Context, cache string) (Built, error) {
	if _, _, err := split(i.Name); err != nil {
		return Built{}, err
	}
	content, err := i.layers(ctx)
	if err != nil {
		return Built{}, err
	}
	var layers []descriptor
	var digests []string
	for _, l := range content {
		d, err := l.store(cache)
		if err != nil {
			return Built{}, err
		}
		layers, digests = append(layers, d), append(digests, d.Digest)
	}
	config, err := store(cache, "application/vnd.oci.image.config.v1+json", asJSON(object{
		"architecture": runtime.GOARCH, "os": "linux",
		"rootfs": object{"type": "layers", "diff_ids": digests},
		"config": object{
			"Entrypoint": i.Entrypoint, "Cmd": i.Cmd, "User": i.User, "WorkingDir": i.WorkingDir,
			"Env": append([]string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, i.Env...),
		},
	}))
	if err != nil {
		return Built{}, err
	}
	const manifestType = "application/vnd.oci.image.manifest.v1+json"
	manifest, err := store(cache, manifestType, asJSON(object{"schemaVersion": 2, "mediaType": manifestType, "config": config, "layers": layers}))
	return Built{Name: i.Name, manifest: manifest, blobs: append([]descriptor{config}, layers...)}, err
}

// stored has the descriptors of the layers that this process has hashed.
var stored sync.Map

// store puts the layer into the cache. It reads the files again only if their sizes or times have changed.
func (l layer) store(cache string) (descriptor, error) {
	versions := map[string]string{}
	for name, e := range l {
		if info, err := os.Stat(e.source); err == nil {
			versions[name] = fmt.Sprint(info.Size(), info.ModTime())
		}
	}
	key := fmt.Sprint(cache, l, versions)
	if d, ok := stored.Load(key); ok {
		return d.(descriptor), nil
	}
	d, err := store(cache, "application/vnd.oci.image.layer.v1.tar", l.write)
	if err == nil {
		stored.Store(key, d)
	}
	return d, err
}

func asJSON(v any) func(io.Writer) error {
	return func(w io.Writer) error { return json.NewEncoder(w).Encode(v) }
}

// store puts what write produces into the cache. It calls write once for the digest, and again
// only if the cache lacks that blob.
func store(cache, mediaType string, write func(io.Writer) error) (descriptor, error) {
	hash := sha256.New()
	if err := write(hash); err != nil {
		return descriptor{}, err
	}
	sum := fmt.Sprintf("%x", hash.Sum(nil))
	d := descriptor{MediaType: mediaType, Digest: "sha256:" + sum, file: filepath.Join(cache, sum)}
	info, err := os.Stat(d.file)
	if err != nil {
		f, err := os.CreateTemp(cache, ".new-")
		if err != nil {
			return d, err
		}
		defer os.Remove(f.Name())
		if err := errors.Join(write(f), f.Close()); err != nil {
			return d, err
		}
		if err := os.Rename(f.Name(), d.file); err != nil {
			return d, err
		}
		if info, err = os.Stat(d.file); err != nil {
			return d, err
		}
	}
	d.Size = info.Size()
	return d, nil
}

// split returns the repository of an image without its registry, and its tag.
func split(name string) (repository, tag string, err error) {
	registry, rest, _ := strings.Cut(name, "/")
	repository, tag, _ = strings.Cut(rest, ":")
	if !strings.ContainsAny(registry, ".:") || repository == "" || tag == "" || strings.Contains(rest, "@") {
		return "", "", errors.New("its name must be REGISTRY/REPOSITORY:TAG")
	}
	return repository, tag, nil
}

// WriteArchive writes images to a file, as an OCI image layout in a tar archive.
func WriteArchive(file string, images ...Built) error {
	layout := layer{"/oci-layout": {mode: 0o644, text: `{"imageLayoutVersion":"1.0.0"}`}}
	var manifests []descriptor
	for _, i := range images {
		for _, d := range append([]descriptor{i.manifest}, i.blobs...) {
			layout["/blobs/"+strings.Replace(d.Digest, ":", "/", 1)] = entry{mode: 0o644, source: d.file}
		}
		i.manifest.Annotations = map[string]string{"io.containerd.image.name": i.Name}
		manifests = append(manifests, i.manifest)
	}
	index, err := json.Marshal(object{"schemaVersion": 2, "manifests": manifests})
	if err != nil {
		return err
	}
	layout["/index.json"] = entry{mode: 0o644, text: string(index)}
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(layout.write(f), f.Close())
}
