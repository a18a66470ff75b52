package helm

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// Spec is a release as cluster.yaml wants it.
type Spec struct {
	ID
	Entry          string   // the name in cluster.yaml
	Chart, Version string   // an absolute path; or what helm downloads, and its version
	Values         []string // files
	NoWait         bool
	CRDs           string // see config.OwnAddon

	TakeOver bool // the release, and the objects that exist
	Recreate bool // the objects that it lacks, although it is up to date

	archive, digest string // from Fetch
	onlyCRDs        string // from Fetch: an archive of the chart without its templates; empty: it has no crds
}

// Fetch packs or downloads the chart below dir, once, so that the chart that is shown is the one that is installed.
func (s *Spec) Fetch(ctx context.Context, dir string) (err error) {
	if s.digest != "" {
		return nil
	}
	dir, err = os.MkdirTemp(dir, "chart-")
	if err == nil {
		s.archive, err = Archive(ctx, s.Chart, s.Version, dir)
	}
	if err != nil {
		return err
	}
	files, err := s.unpack(dir)
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "read the chart %s: %w", filepath.Base(s.archive), err)
	}
	inputs := []any{files}
	for _, file := range s.Values {
		values, err := ReadValues(file)
		if err != nil {
			return err
		}
		inputs = append(inputs, values)
	}
	text, err := json.Marshal(inputs)
	s.digest = fmt.Sprintf("%x", sha256.Sum224(text)) // it fits into a label
	return err
}

// Archive returns a chart as a file, which it packs or downloads into the empty dir if need be. Only an absolute path
// is on this machine: helm's other commands take REPO/NAME for a path if the working directory has it.
func Archive(ctx context.Context, chart, version, dir string) (string, error) {
	verb := []string{"pull", "--version=" + version}
	if filepath.IsAbs(chart) {
		if info, err := os.Stat(chart); err != nil || !info.IsDir() {
			return chart, err
		}
		verb = []string{"package"}
	}
	_, _, err := Run(ctx, nil, append(verb, "--destination="+dir, "--", chart)...)
	if err != nil {
		return "", err
	}
	files, err := os.ReadDir(dir)
	if len(files) == 0 {
		return "", errors.Join(fmt.Errorf("helm %s has written no chart", verb[0]), err)
	}
	return filepath.Join(dir, files[0].Name()), nil
}

// unpack returns the checksums of the archive's files, because its own would change with their times. It writes onlyCRDs into dir.
func (s *Spec) unpack(dir string) (map[string][sha256.Size]byte, error) {
	archive, err := os.ReadFile(s.archive)
	if err != nil {
		return nil, err
	}
	sums := map[string][sha256.Size]byte{}
	err = eachFile(archive, func(name string, text []byte) error {
		if path.Base(name) == "values.yaml" || strings.Contains(name, "/templates/") {
			docs, _ := documents(text) // few templates are YAML
			if slices.ContainsFunc(docs, isCiphertext) {
				return fmt.Errorf("%s: %w", name, manifest.ErrEncrypted)
			}
		}
		sums[name] = sha256.Sum256(text)
		return nil
	})
	if err != nil {
		return nil, err
	}
	rest, hasCRDs, err := withoutTemplates(archive)
	if err != nil || !hasCRDs {
		return sums, err
	}
	s.onlyCRDs = filepath.Join(dir, "only-crds.tgz")
	return sums, os.WriteFile(s.onlyCRDs, rest, 0o600)
}

// chartPart matches a file of a chart or subchart that is a template, a CRD, or a packed subchart.
var chartPart = regexp.MustCompile(`^[^/]+(?:/charts/[^/]+)*/(?:(templates|crds)/|charts/[^/._][^/]*\.(tgz)$)`)

// withoutTemplates returns an archive that helm can render without a cluster.
func withoutTemplates(archive []byte) (rest []byte, hasCRDs bool, err error) {
	var out bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // the level is valid
	files := tar.NewWriter(zipped)
	err = eachFile(archive, func(name string, text []byte) (err error) {
		var found bool
		switch m := chartPart.FindStringSubmatch(name); {
		case strings.HasSuffix(name, "/"), name == "pax_global_header":
			return nil
		case m == nil:
		case m[1] == "templates":
			return nil
		case m[1] == "crds":
			found = true
		default:
			if text, found, err = withoutTemplates(text); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		hasCRDs = hasCRDs || found
		if err = files.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(text))}); err == nil {
			_, err = files.Write(text)
		}
		return err
	})
	err = errors.Join(err, files.Close(), zipped.Close())
	return out.Bytes(), hasCRDs, err
}

func eachFile(archive []byte, visit func(name string, text []byte) error) error {
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return err
	}
	for files := tar.NewReader(unzipped); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		text, err := io.ReadAll(files)
		if err == nil {
			err = visit(header.Name, text)
		}
		if err != nil {
			return err
		}
	}
}

// isCiphertext spares a custom resource, whose controller may decrypt it.
func isCiphertext(doc map[string]any) bool {
	api, _ := doc["apiVersion"].(string)
	return manifest.Encrypted(doc) && !strings.Contains(api, ".")
}

// ReadValues returns the documents in a file of values. It refuses a file that helm could not read, or would misread.
func ReadValues(file string) ([]map[string]any, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	docs, err := documents(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s is no YAML mapping: %w", file, err)
	case slices.ContainsFunc(docs, manifest.Encrypted):
		return nil, fmt.Errorf("%s: %w", file, manifest.ErrEncrypted)
	}
	return docs, nil
}

func documents(text []byte) (docs []map[string]any, err error) {
	for decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(text)); ; {
		var doc map[string]any
		err := decoder.Decode(&doc)
		switch {
		case errors.Is(err, io.EOF):
			return docs, nil
		case err != nil:
			return nil, err
		case doc != nil:
			docs = append(docs, doc)
		}
	}
}
