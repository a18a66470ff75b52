package image

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	dockerManifestFile = "manifest.json"
	// subjectAnnotation marks a signature or an attestation of another entry in the index.
	subjectAnnotation = "io.containerd.manifest.subject"

	unnamed = "no pod can use the image %.19q, which has no name: save it by name and tag, not by ID or digest"
)

// listing is what ctr will make of an archive.
type listing struct {
	images   []listed
	warnings []string // what it leaves out
}

// listed is an image under one of its names. Its id is the digest of its configuration.
type listed struct {
	name string
	id   digest.Digest
}

func (l *listing) warn(format string, args ...any) {
	l.warnings = append(l.warnings, fmt.Sprintf(format, args...))
}

func (l *listing) names() (names []string) {
	for _, image := range l.images {
		names = append(names, image.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// list returns the images in the order of their import. All must be complete, and for arch.
func (c contents) list(arch string) (l listing, err error) {
	index := dockerManifestFile
	if _, isOCI := c.files[oci.ImageLayoutFile]; isOCI { // like ctr, prefer it if an archive is both
		index = oci.ImageIndexFile
		l, err = c.listOCI(arch)
	} else {
		l, err = c.listDocker(arch)
	}
	if c.replaced[index] {
		l.warn("it has more than one %s, as after tar -A or tar -r; only the images in the last one are imported", index)
	}
	if err == nil && len(l.images) == 0 {
		err = errors.New("its images have no names, or only tags, so no pod could use them: save them by name, not by ID")
	}
	return l, err
}

func (c contents) decode(name string, v any) error {
	text, ok := c.files[name]
	if !ok {
		return fmt.Errorf("%q is missing", name)
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%q: %w", name, err)
	}
	return nil
}

// ociName returns the name under which pods can use an entry of an archive's index; empty: there is none.
func ociName(d oci.Descriptor) string {
	if ref := d.Annotations[oci.AnnotationRefName]; strings.ContainsAny(ref, "/:@") { // otherwise it is only a tag
		return cmp.Or(d.Annotations[nameAnnotation], ref)
	}
	return d.Annotations[nameAnnotation]
}

func (c contents) listOCI(arch string) (l listing, err error) {
	var index document
	if err := c.decode(oci.ImageIndexFile, &index); err != nil {
		return l, err
	}
	for _, d := range index.Manifests {
		if name := ociName(d); name != "" {
			id, err := c.checkOCI(d, arch)
			if err != nil {
				return l, fmt.Errorf("image %q: %w", name, err)
			}
			l.images = append(l.images, listed{name, id})
			continue
		}
		named := slices.ContainsFunc(index.Manifests, func(o oci.Descriptor) bool { return o.Digest == d.Digest && ociName(o) != "" })
		switch tag := d.Annotations[oci.AnnotationRefName]; {
		case named || d.Annotations[subjectAnnotation] != "":
		case tag != "":
			l.warn("no pod can use the image that has only the tag %q: save it with its whole name, REPOSITORY:TAG", tag)
		default:
			l.warn(unnamed, d.Digest)
		}
	}
	return l, nil
}

func blobName(d oci.Descriptor) string {
	return oci.ImageBlobsDir + "/" + strings.Replace(string(d.Digest), ":", "/", 1)
}

// checkOCI checks an entry of the index, and returns the image's ID.
func (c contents) checkOCI(d oci.Descriptor, arch string) (digest.Digest, error) {
	var doc document
	if err := c.decode(blobName(d), &doc); err != nil {
		return "", err
	}
	if d.Platform != nil && !fits(d.Platform, arch) {
		return "", otherPlatform(*d.Platform, arch)
	}
	if len(doc.Manifests) > 0 {
		i := slices.IndexFunc(doc.Manifests, func(d oci.Descriptor) bool { return fits(d.Platform, arch) && c.files[blobName(d)] != nil })
		if i < 0 {
			return "", fmt.Errorf("it has no variant that fits: %w linux/%s", errPlatform, arch)
		}
		if err := c.decode(blobName(doc.Manifests[i]), &doc); err != nil {
			return "", err
		}
	}
	var layers []string
	for _, l := range doc.Layers {
		layers = append(layers, blobName(l))
	}
	_, err := c.check(blobName(doc.Config), layers, arch)
	return doc.Config.Digest, err
}

func (c contents) listDocker(arch string) (l listing, err error) {
	if _, ok := c.files[dockerManifestFile]; !ok {
		return l, errors.New("it is not an archive of images, or it is cut off: it has neither oci-layout nor manifest.json")
	}
	var images []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := c.decode(dockerManifestFile, &images); err != nil {
		return l, err
	}
	for _, image := range images {
		id := digest.FromBytes(c.files[path.Clean(image.Config)])
		if len(image.RepoTags) == 0 {
			l.warn(unnamed, id)
		}
		for _, tag := range image.RepoTags {
			ref, err := parse(tag)
			if err != nil {
				return l, err
			}
			p, err := c.check(image.Config, image.Layers, arch)
			if err == nil && !fits(&p, arch) { // ctr would skip a variant such as amd64/v3
				err = otherPlatform(p, arch)
			}
			if err != nil {
				return l, fmt.Errorf("image %q: %w", tag, err)
			}
			l.images = append(l.images, listed{ref.String(), id})
		}
	}
	return l, nil
}

// check checks an image, given the names of its files.
func (c contents) check(config string, layers []string, arch string) (p oci.Platform, err error) {
	if err := c.decode(path.Clean(config), &p); err != nil {
		return p, err
	}
	if p.OS != "linux" || p.Architecture != arch {
		return p, otherPlatform(p, arch)
	}
	for _, layer := range layers {
		if _, ok := c.files[path.Clean(layer)]; !ok {
			return p, fmt.Errorf("its layer %q is missing", layer)
		}
	}
	return p, nil
}

func otherPlatform(p oci.Platform, arch string) error {
	return fmt.Errorf("it is for %q, but %w linux/%s", path.Join(p.OS, p.Architecture, p.Variant), errPlatform, arch)
}
