package image

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/images"
)

// Selection adds to the images that a configuration needs.
type Selection struct {
	Addons     []string // built-in add-ons that are off in it
	Images     []string // the user's own
	Kubernetes string   // replaces its kubernetes.version, unless empty
}

// Image is an entry of `hactl image ls -o json`.
type Image struct {
	Name     string `json:"name"`               // as the runtime knows it
	Mirrored string `json:"mirrored,omitempty"` // its name in the first mirror of its registry
}

// List returns the images that the nodes of c need, sorted.
func List(c *config.Cluster, s Selection) ([]Image, error) {
	for _, name := range s.Addons {
		if c.Addons.ByName(name) == nil {
			return nil, exitcode.Errorf(exitcode.Usage, "%q is not a built-in add-on", name).WithHint("--addon %s", strings.Join(config.AddonNames(), "|"))
		}
	}
	if s.Kubernetes != "" {
		other := *c
		other.Kubernetes.Version, c = s.Kubernetes, &other
		if err := c.Validate(); err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "--kube: %w", err)
		}
	}
	names, err := builtin.Images(c, slices.Concat(c.Addons.Enabled(), s.Addons)...)
	if err := cmp.Or(err, c.Images.CheckMirror()); err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl config validate")
	}
	var all []Image
	for _, name := range slices.Concat(names, []string{images.Pause}, s.Images) {
		ref, err := parse(name)
		if err != nil {
			return nil, err
		}
		i := Image{Name: ref.String()}
		mirrors, _, err := c.Images.Sources(reference.Domain(ref))
		if err != nil {
			return nil, err
		}
		if len(mirrors) > 0 {
			i.Mirrored = mirrored(ref, mirrors[0])
		}
		all = append(all, i)
	}
	slices.SortFunc(all, func(a, b Image) int { return strings.Compare(a.Name, b.Name) })
	return slices.Compact(all), nil
}

// Collisions describes the images that have the same name in a mirror, which can only serve one of them.
func Collisions(all []Image) (warnings []string) {
	first := map[string]string{}
	for _, i := range all {
		if other, taken := first[i.Mirrored]; taken {
			warnings = append(warnings, fmt.Sprintf("%s and %s are both %s: unless they are the same image, give each registry its own prefix in images.mirrors",
				other, i.Name, i.Mirrored))
		} else if i.Mirrored != "" {
			first[i.Mirrored] = i.Name
		}
	}
	return warnings
}

// parse completes a name as container runtimes do: busybox is docker.io/library/busybox:latest, and
// a digest makes the tag irrelevant.
func parse(name string) (reference.Named, error) {
	ref, err := reference.ParseDockerRef(name)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%q is not the name of an image: %w", name, err).WithHint("[REGISTRY/]REPOSITORY[:TAG][@sha256:DIGEST]")
	}
	return ref, nil
}

// mirrored returns where containerd looks for an image in a mirror: under its name without the registry.
func mirrored(ref reference.Named, mirror *url.URL) string {
	return mirror.Host + mirror.Path + strings.TrimPrefix(ref.String(), reference.Domain(ref))
}
