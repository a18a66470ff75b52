package images

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func sample(t *testing.T) Image {
	t.Setenv("HACTL_CACHE", t.TempDir())
	program := filepath.Join(t.TempDir(), "x")
	must.Do(t, os.WriteFile(program, []byte("a program"), 0o600))
	return Image{
		Name:     "hactl.test/x:1",
		Programs: map[string]Source{"/opt/bin/x": func(context.Context) (string, error) { return program, nil }},
		Files:    map[string]string{"/run.sh": "#!/bin/sh\n", "/etc/x.conf": "a setting"},
		Links:    map[string]string{"/opt/bin/y": "x"}, Dirs: []string{"/data"},
		Entrypoint: []string{"/opt/bin/x"}, User: "65534",
	}
}

// The archive's index leads to the files, and all digests are right.
func TestArchive(t *testing.T) {
	built := must.Get(Build(t.Context(), sample(t)))(t)
	file := filepath.Join(t.TempDir(), "x.tar")
	must.Do(t, WriteArchive(file, built...))
	archive := must.Get(os.ReadFile(file))(t)
	files, _ := untar(t, archive)
	blob := func(d descriptor) []byte {
		data := files["blobs/sha256/"+strings.TrimPrefix(d.Digest, "sha256:")]
		if sum := fmt.Sprintf("sha256:%x", sha256.Sum256(data)); sum != d.Digest || int64(len(data)) != d.Size {
			t.Fatalf("%+v: %d bytes, %s", d, len(data), sum)
		}
		return data
	}
	index := decode[struct{ Manifests []descriptor }](t, files["index.json"])
	if got := index.Manifests[0].Annotations["io.containerd.image.name"]; got != "hactl.test/x:1" {
		t.Errorf("it is called %q", got)
	}
	manifest := decode[struct {
		Config descriptor
		Layers []descriptor
	}](t, blob(index.Manifests[0]))
	config := decode[struct {
		Config struct {
			Entrypoint []string
			User       string
		}
		Rootfs struct {
			DiffIDs []string `json:"diff_ids"`
		}
	}](t, blob(manifest.Config))
	if fmt.Sprint(config.Config) != "{[/opt/bin/x] 65534}" || !slices.Equal(config.Rootfs.DiffIDs, []string{manifest.Layers[0].Digest, manifest.Layers[1].Digest}) {
		t.Errorf("config %+v, layers %+v", config, manifest.Layers)
	}
	files, list := untar(t, blob(manifest.Layers[1]))
	want := []string{"data/ 777", "etc/ 755", "etc/x.conf 644", "opt/ 755", "opt/bin/ 755", "opt/bin/x 755", "opt/bin/y 777x", "run.sh 755"}
	if !slices.Equal(list, want) || string(files["opt/bin/x"]) != "a program" {
		t.Errorf("the layer has %q, and the program is %q", list, files["opt/bin/x"])
	}
}

func TestDigestsFollowTheContent(t *testing.T) {
	first, second, other := sample(t), sample(t), sample(t)
	other.Files["/etc/x.conf"] = "another"
	built := must.Get(Build(t.Context(), first, second, other))(t)
	if a, b, c := built[0].manifest.Digest, built[1].manifest.Digest, built[2].manifest.Digest; a != b || a == c {
		t.Errorf("%s and %s should be equal, and differ from %s", a, b, c)
	}
}

func TestBadImagesAreRefused(t *testing.T) {
	t.Setenv("HACTL_CACHE", t.TempDir())
	for want, image := range map[string]Image{
		"REGISTRY/REPOSITORY:TAG": {Name: "library/busybox:1"},
		"not an absolute path":    {Name: "hactl.test/x:1", Dirs: []string{"data"}},
	} {
		if _, err := Build(t.Context(), image); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", image, err, want)
		}
	}
}

func TestTakeFollowsLinksWithinTheTree(t *testing.T) {
	tree := t.TempDir()
	err := errors.Join(
		os.Mkdir(tree+"/bin", 0o755), os.WriteFile(tree+"/real", nil, 0o755), os.WriteFile(tree+"/unwanted", nil, 0o644),
		os.Symlink("../second", tree+"/bin/first"), os.Symlink("/real", tree+"/second"), os.Symlink("/etc/passwd", tree+"/bin/dangling"),
	)
	taken := layer{}
	must.Do(t, errors.Join(err, taken.take(tree, "/bin")))
	if got := slices.Sorted(maps.Keys(taken)); !slices.Equal(got, []string{"/bin", "/bin/dangling", "/bin/first", "/real", "/second"}) {
		t.Error(got)
	}
}

func decode[T any](t *testing.T, data []byte) (v T) {
	t.Helper()
	must.Do(t, json.Unmarshal(data, &v))
	return v
}

// untar returns the contents by name, and for each entry its name, mode and target.
func untar(t *testing.T, data []byte) (files map[string][]byte, list []string) {
	t.Helper()
	files = map[string][]byte{}
	for r := tar.NewReader(bytes.NewReader(data)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files, list
		}
		must.Do(t, err)
		list = append(list, fmt.Sprintf("%s %o%s", h.Name, h.Mode, h.Linkname))
		files[h.Name] = must.Get(io.ReadAll(r))(t)
	}
}
