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
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// Spec is a release as cluster.yaml wants it.
type Spec struct {
	ID
	Chart, Version string   // a path; or what helm downloads, and its version
	Values         []string // files

	archive, digest string // from Fetch
	hasCRDs         bool
}

// Fetch packs or downloads the chart below dir, once, so that the chart that is shown is the one that is installed.
func (s *Spec) Fetch(ctx context.Context, dir string) (err error) {
	if s.digest != "" {
		return nil
	}
	s.archive, err = s.pack(ctx, dir)
	if err != nil {
		return err
	}
	files, err := s.checksums()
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

func (s *Spec) pack(ctx context.Context, dir string) (archive string, err error) {
	verb := []string{"package"}
	switch info, err := os.Stat(s.Chart); {
	case err != nil:
		verb = []string{"pull", "--version=" + s.Version}
	case !info.IsDir():
		return s.Chart, nil
	}
	dir, err = os.MkdirTemp(dir, "chart-")
	if err != nil {
		return "", err
	}
	_, err = Run(ctx, nil, append(verb, "--destination="+dir, "--", s.Chart)...)
	if err != nil {
		return "", err
	}
	files, err := os.ReadDir(dir)
	if len(files) == 0 {
		return "", errors.Join(fmt.Errorf("helm %s has written no chart", verb[0]), err)
	}
	return filepath.Join(dir, files[0].Name()), nil
}

// checksums returns those of the archive's files. Its own would change with their times.
func (s *Spec) checksums() (map[string][sha256.Size]byte, error) {
	file, err := os.Open(s.archive)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	sums := map[string][sha256.Size]byte{}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return sums, nil
		} else if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		if path.Base(header.Name) == "values.yaml" || strings.Contains(header.Name, "/templates/") {
			docs, _ := documents(text) // few templates are YAML
			if slices.ContainsFunc(docs, isCiphertext) {
				return nil, fmt.Errorf("%s: %w", header.Name, manifest.ErrEncrypted)
			}
		}
		sums[header.Name], s.hasCRDs = sha256.Sum256(text), s.hasCRDs || strings.Contains(header.Name, "/crds/")
	}
}

// isCiphertext spares a custom resource, whose controller may decrypt it.
func isCiphertext(doc map[string]any) bool {
	api, _ := doc["apiVersion"].(string)
	return manifest.Encrypted(doc) && !strings.Contains(api, ".")
}

// ReadValues returns the documents in a file of values. It refuses one that helm could not read, or would misread.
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
