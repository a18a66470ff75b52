package image

import (
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// configOf is the configuration of an image for this machine, with further fields.
func configOf(fields string) string {
	return `{"os":"linux","architecture":"` + runtime.GOARCH + `",` + fields + `}`
}

// layoutOf is an OCI archive with an image for each of the entries, which are further fields in its index.
func layoutOf(entries ...string) []byte {
	files := []string{"oci-layout", `{"imageLayoutVersion":"1.0.0"}`}
	add := func(text string) digest.Digest {
		files = append(files, "blobs/sha256/"+digest.FromString(text).Encoded(), text)
		return digest.FromString(text)
	}
	for i, fields := range entries {
		config := add(configOf(fmt.Sprintf(`"author":"%d"`, i)))
		entries[i] = fmt.Sprintf(`{"digest":%q,%s}`, add(fmt.Sprintf(`{"config":{"digest":%q}}`, config)), fields)
	}
	return tarOf(append(files, "index.json", `{"manifests":[`+strings.Join(entries, ",")+`]}`)...)
}

func TestNoImageIsLeftOutSilently(t *testing.T) {
	const (
		app      = `"annotations":{"io.containerd.image.name":"docker.io/library/app:1"}`
		manifest = `[{"Config":"a","RepoTags":["app:1"]}]`
	)
	a, b := saved(runtime.GOARCH, `["app:1"]`), saved(runtime.GOARCH, `["db:1"]`)
	one, two, padding := configOf(`"author":"a"`), configOf(`"author":"b"`), make([]byte, 10240)
	type files = [][]byte
	for name, c := range map[string]struct {
		files            files
		refusal, warning string
	}{
		"padding and a message follow": {files: files{slices.Concat(a, padding, []byte("done\n"))}},
		"the same image twice":         {files: files{a, zipped(a)}},
		"a signature":                  {files: files{layoutOf(app, `"annotations":{"io.containerd.manifest.subject":"sha256:0"}`)}},

		"cat":                      {files: files{slices.Concat(a, padding, b)}, refusal: "several archives"},
		"cat of compressed files":  {files: files{slices.Concat(zipped(a), zipped(b))}, refusal: "several archives"},
		"cat of both kinds":        {files: files{slices.Concat(a, zipped(b))}, refusal: "several archives"},
		"Docker's, for newer CPUs": {files: files{tarOf("a", configOf(`"variant":"v3"`), "manifest.json", manifest)}, refusal: `/v3", but`},
		"OCI's, for newer CPUs":    {files: files{layoutOf(app + `,"platform":` + configOf(`"variant":"v3"`))}, refusal: `/v3", but`},

		"tar -A": {files: files{tarOf("b", two, "manifest.json", `[{"Config":"b","RepoTags":["db:1"]}]`, "a", one, "manifest.json", manifest)}, warning: "more than one manifest.json"},
		"saved by ID": {
			files:   files{tarOf("a", one, "b", two, "manifest.json", `[{"Config":"a","RepoTags":["app:1"]},{"Config":"b","RepoTags":null}]`)},
			warning: digest.FromString(two).String()[:19] + `", which has no name`,
		},
		"no name in the index": {files: files{layoutOf(app, `"size":1`)}, warning: "which has no name"},
		"only a tag":           {files: files{layoutOf(app, `"annotations":{"org.opencontainers.image.ref.name":"v2"}`)}, warning: `only the tag "v2"`},
		"one name twice":       {files: files{layoutOf(app, app)}, warning: "two different images are called docker.io/library/app:1"},
		"in two archives":      {files: files{a, layoutOf(app)}, warning: "two different images are called docker.io/library/app:1"},
	} {
		var said strings.Builder
		o := ImportOptions{DryRun: true, Progress: &said}
		for _, data := range c.files {
			o.Files = append(o.Files, write(t, filepath.Join(t.TempDir(), "images.tar"), data))
		}
		got, err := Import(t.Context(), o)
		if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: %v, want %q", name, err, c.refusal)
		}
		if strings.Contains(said.String(), "warning: ") != (c.warning != "") || !strings.Contains(said.String(), c.warning) {
			t.Errorf("%s: it said %q, want %q", name, &said, c.warning)
		}
		if err == nil && !slices.Equal(slices.Compact(got.Names), []string{"docker.io/library/app:1"}) {
			t.Errorf("%s: it would import %v", name, got.Names)
		}
	}
}

func TestAnArchiveIsCheckedForOtherMachines(t *testing.T) {
	check := func(data []byte) func(string) error {
		return must(Check(t.Context(), write(t, filepath.Join(t.TempDir(), "images.tar.gz"), zipped(data))))
	}
	forARM := check(saved("arm64", `["app:1"]`))
	if err := forARM("arm64"); err != nil {
		t.Error(err)
	}
	if err := forARM("amd64"); !strings.Contains(fmt.Sprint(err), `it is for "linux/arm64"`) || !strings.Contains(exitcode.HintOf(err), "--platform linux/amd64") {
		t.Errorf("%v; %s", err, exitcode.HintOf(err))
	}
	if err := check(nil)("amd64"); !strings.Contains(fmt.Sprint(err), "not an archive of images") {
		t.Errorf("an empty archive: %v", err)
	}
}
