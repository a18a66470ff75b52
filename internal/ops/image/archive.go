package image

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	dockerManifestFile = "manifest.json"
	maxDocuments       = 64 << 20 // all JSON files of an archive together
)

// uncompressed returns the tar archive in r, which may be compressed.
func uncompressed(r io.Reader) (io.ReadCloser, error) {
	b := bufio.NewReaderSize(r, 1<<16)
	start, _ := b.Peek(6) // a short file has no signature, and other errors come again
	switch has := func(signature string) bool { return bytes.HasPrefix(start, []byte(signature)) }; {
	case has("\x1f\x8b"):
		return gzip.NewReader(b)
	case has("BZh"):
		return io.NopCloser(bzip2.NewReader(b)), nil
	case has("\x28\xb5\x2f\xfd"):
		z, err := zstd.NewReader(b)
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	case has("\xfd7zXZ"):
		return nil, errors.New("xz is not supported, but this works: xz -dc FILE | hactl image import -")
	}
	return io.NopCloser(b), nil
}

// contents has the files of an archive by name: the text of JSON files, and nil for others.
type contents map[string][]byte

// readArchive reads a tar archive to its end, and verifies the files that are named by their digests.
func readArchive(ctx context.Context, r io.Reader) (contents, error) {
	all, kept := contents{}, 0
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, r) // a compression's checksum is at the end
			return all, err
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return nil, err
		}
		name := path.Clean(h.Name)
		all[name] = nil
		if h.Typeflag != tar.TypeReg {
			continue
		}
		body, text, hash := bufio.NewReader(archive), new(bytes.Buffer), digest.SHA256.Digester()
		to := io.Writer(hash.Hash())
		if first, _ := body.Peek(1); h.Size <= maxDocument && bytes.ContainsAny(first, "{[ \n") {
			to = io.MultiWriter(to, text)
		}
		if _, err := io.Copy(to, body); err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		if want, ok := strings.CutPrefix(name, "blobs/sha256/"); ok && want != hash.Digest().Encoded() {
			return nil, fmt.Errorf("%q does not have its digest", name)
		}
		if kept += text.Len(); kept > maxDocuments {
			return nil, fmt.Errorf("it has more than %s of JSON", inUnits(maxDocuments))
		}
		all[name] = text.Bytes()
	}
}

// names returns the names of the images, as ctr will import them. All must be complete, and for arch.
func (c contents) names(arch string) (names []string, err error) {
	if _, isOCI := c[oci.ImageLayoutFile]; isOCI { // like ctr, prefer it if an archive is both
		names, err = c.ociNames(arch)
	} else {
		names, err = c.dockerNames(arch)
	}
	if err == nil && len(names) == 0 {
		err = errors.New("its images have no names, so no pod could use them: save them by name, not by ID")
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (c contents) decode(name string, v any) error {
	text, ok := c[name]
	if !ok {
		return fmt.Errorf("%q is missing", name)
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%q: %w", name, err)
	}
	return nil
}

func (c contents) ociNames(arch string) (names []string, err error) {
	var index document
	if err := c.decode(oci.ImageIndexFile, &index); err != nil {
		return nil, err
	}
	for _, d := range index.Manifests {
		name := d.Annotations[nameAnnotation]
		if ref := d.Annotations[oci.AnnotationRefName]; name == "" && strings.ContainsAny(ref, "/:@") { // otherwise it is only a tag
			name = ref
		}
		if name == "" {
			continue
		}
		if err := c.checkOCI(d, arch); err != nil {
			return nil, fmt.Errorf("image %q: %w", name, err)
		}
		names = append(names, name)
	}
	return names, nil
}

func blobName(d oci.Descriptor) string {
	return oci.ImageBlobsDir + "/" + strings.Replace(string(d.Digest), ":", "/", 1)
}

func (c contents) checkOCI(d oci.Descriptor, arch string) error {
	var doc document
	if err := c.decode(blobName(d), &doc); err != nil {
		return err
	}
	if len(doc.Manifests) > 0 {
		i := slices.IndexFunc(doc.Manifests, func(d oci.Descriptor) bool { return fits(d.Platform, arch) && c[blobName(d)] != nil })
		if i < 0 {
			return fmt.Errorf("it has no variant for this machine, linux/%s", arch)
		}
		if err := c.decode(blobName(doc.Manifests[i]), &doc); err != nil {
			return err
		}
	}
	var layers []string
	for _, l := range doc.Layers {
		layers = append(layers, blobName(l))
	}
	return c.check(blobName(doc.Config), layers, arch)
}

func (c contents) dockerNames(arch string) (names []string, err error) {
	if _, ok := c[dockerManifestFile]; !ok {
		return nil, errors.New("it is not an archive of images, or it is cut off: it has neither oci-layout nor manifest.json")
	}
	var images []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := c.decode(dockerManifestFile, &images); err != nil {
		return nil, err
	}
	for _, image := range images {
		for _, tag := range image.RepoTags {
			ref, err := parse(tag)
			if err != nil {
				return nil, err
			}
			if err := c.check(image.Config, image.Layers, arch); err != nil {
				return nil, fmt.Errorf("image %q: %w", tag, err)
			}
			names = append(names, ref.String())
		}
	}
	return names, nil
}

// check checks an image, given the names of its files.
func (c contents) check(config string, layers []string, arch string) error {
	var p oci.Platform
	if err := c.decode(path.Clean(config), &p); err != nil {
		return err
	}
	if p.OS != "linux" || p.Architecture != arch {
		return fmt.Errorf("it is for %q, but this machine is linux/%s", p.OS+"/"+p.Architecture, arch)
	}
	for _, layer := range layers {
		if _, ok := c[path.Clean(layer)]; !ok {
			return fmt.Errorf("its layer %q is missing", layer)
		}
	}
	return nil
}
