package main

import (
	"bytes"
	"cmp"
	"context"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/goreleaser/nfpm/v2"
)

// programsOf returns the programs of a package, as paths in the folder for an architecture.
func programsOf(name string) []string {
	switch name {
	case "hactl":
		return []string{"bin/hactl", "bin/podmaster"}
	case "podmaster":
		return []string{"bin/podmaster"}
	case "hactl-kube":
		return []string{"kube/kube-apiserver", "kube/kube-scheduler", "kube/kube-controller-manager", "kube/kubectl"}
	case "hactl-node":
		return []string{"node/kubelet", "cni/bridge", "cni/host-local", "cni/loopback", "cni/portmap"}
	default:
		return nil // only units
	}
}

// modulesOf returns the other projects' modules in the programs, according to the programs themselves, and
// the Go releases that built them, both sorted. kube is Kubernetes' version, without a "v".
func modulesOf(dir string, programs []string, kube string) (modules []debug.Module, golang []string, err error) {
	for _, p := range programs {
		bi, err := buildinfo.ReadFile(filepath.Join(dir, p))
		if err != nil {
			return nil, nil, err
		}
		release, _, _ := strings.Cut(bi.GoVersion, " ") // experiments may follow
		golang = append(golang, strings.TrimPrefix(release, "go"))
		for _, m := range append(bi.Deps, &bi.Main) {
			if strings.HasPrefix(m.Path, "github.com/hactl/") {
				continue
			}
			named, err := published(*m, kube)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", p, err)
			}
			modules = append(modules, named)
		}
	}
	slices.SortFunc(modules, func(a, b debug.Module) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Version, b.Version))
	})
	slices.Sort(golang)
	return slices.Compact(modules), slices.Compact(golang), nil
}

// published returns the path and the version under which a module can be downloaded. Kubernetes builds
// its releases in a workspace, so its own modules have no version in them. It publishes those of
// release 1.X.Y as v0.X.Y.
func published(m debug.Module, kube string) (debug.Module, error) {
	unversioned := func(m debug.Module) bool { return m.Version == "" || m.Version == "(devel)" }
	switch {
	case m.Replace == nil:
	case unversioned(*m.Replace): // a directory
		m.Version = ""
	default:
		m = *m.Replace
	}
	switch {
	case m.Path == "k8s.io/kubernetes": // go may have derived another version from git
		m.Version = "v" + kube
	case unversioned(m) && strings.HasPrefix(m.Path, "k8s.io/"):
		m.Version = "v0" + strings.TrimPrefix(kube, "1")
	case unversioned(m):
		return m, fmt.Errorf("it contains %s without a version, so its licence cannot be found", m.Path)
	}
	return debug.Module{Path: m.Path, Version: m.Version}, nil
}

// bill returns a package's bill of materials, in the CycloneDX format.
func (b *build) bill(d nfpm.Config, arch string, programs []string) ([]byte, error) {
	modules, golang, err := modulesOf(filepath.Join(b.stage, arch), programs, b.kube)
	if err != nil {
		return nil, err
	}
	components := []cyclonedx.Component{}
	add := func(path, version string) {
		components = append(components, cyclonedx.Component{
			BOMRef: purl(path, version), Type: cyclonedx.ComponentTypeLibrary, Name: path, Version: version, PackageURL: purl(path, version),
		})
	}
	for _, release := range golang { // an official kubelet has another one than the CNI plugins
		add("std", release)
	}
	for _, m := range modules {
		add(m.Path, m.Version)
	}
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{
		Timestamp: b.time.Format("2006-01-02T15:04:05Z"),
		Component: &cyclonedx.Component{
			BOMRef: d.Name, Type: cyclonedx.ComponentTypeApplication, Name: d.Name, Version: b.versionOf(d),
			Licenses: &cyclonedx.Licenses{{License: &cyclonedx.License{ID: "Apache-2.0"}}},
		},
	}
	bom.Components = &components
	var out bytes.Buffer
	if err := cyclonedx.NewBOMEncoder(&out, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// purl returns the name of a Go module for scanners (package URL).
func purl(path, version string) string {
	return "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
}

var licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)([.-].*)?$`)

// copyrights writes the copyright file of each package.
func (b *build) copyrights(ctx context.Context, dir string) error {
	for _, name := range []string{"hactl", "podmaster", "hactl-kube", "hactl-node", "hactl-lb"} {
		if !b.wants(name) {
			continue
		}
		if err := b.copyright(ctx, dir, name, programsOf(name)); err != nil {
			return err
		}
	}
	return nil
}

// copyright writes copyright/NAME: hactl's licence, and those of the modules in the programs,
// as these require. Modules with the same text share it.
func (b *build) copyright(ctx context.Context, dir, name string, programs []string) error {
	own, err := os.ReadFile(filepath.Join(b.root, "LICENSE"))
	if err != nil {
		return err
	}
	modules, _, err := modulesOf(dir, programs, b.kube)
	if err != nil {
		return err
	}
	home := b.root
	if ofKubernetes(name) {
		home = filepath.Join(b.root, "kube")
	}
	words, err := b.licenses(ctx, home, modules)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	fmt.Fprintf(&text, "%s is under the Apache License, Version 2.0, which comes first.\n", name)
	if len(words) > 0 {
		text.WriteString("Its programs contain the modules named below, each under the words that follow.\n")
	}
	fmt.Fprintf(&text, "\n%s\n", own)
	for _, w := range words {
		fmt.Fprintf(&text, "%s\n%s\n\n%s\n", strings.Repeat("=", 80), strings.Join(w.modules, "\n"), w.text)
	}
	if name == "hactl" {
		notice, err := os.ReadFile(filepath.Join(b.root, "internal", "addons", "builtin", "crds", "NOTICE"))
		if err != nil {
			return err
		}
		fmt.Fprintf(&text, "%s\n%s", strings.Repeat("=", 80), notice)
	}
	return write(filepath.Join(dir, "copyright", name), text.Bytes())
}

// license is the text of a licence, and the modules that have it.
type license struct {
	text    string
	modules []string
}

// licenses reads the modules' licences from go's module cache. home is the folder of a module
// whose go.sum knows most of them.
func (b *build) licenses(ctx context.Context, home string, modules []debug.Module) ([]*license, error) {
	if len(modules) == 0 {
		return nil, nil
	}
	// In home itself, go would follow its replace lines, and add to its go.sum.
	sums, err := os.ReadFile(filepath.Join(home, "go.sum"))
	if err != nil {
		return nil, err
	}
	scratch := filepath.Join(b.stage, "licenses")
	if err := errors.Join(write(filepath.Join(scratch, "go.mod"), []byte("module licenses\n")), write(filepath.Join(scratch, "go.sum"), sums)); err != nil {
		return nil, err
	}
	args := []string{"go", "-C", scratch, "mod", "download", "-json"}
	for _, m := range modules {
		args = append(args, m.Path+"@"+m.Version)
	}
	text, failed := b.output(ctx, []string{"GOFLAGS=", "GOWORK=off"}, args...)
	folders := map[string]string{}
	for dec := json.NewDecoder(strings.NewReader(text)); ; {
		var m struct{ Path, Version, Dir, Error string }
		if err := dec.Decode(&m); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if m.Error != "" {
			return nil, fmt.Errorf("download the licence of %s: %s", m.Path, m.Error)
		}
		folders[m.Path+"@"+m.Version] = m.Dir
	}
	if failed != nil {
		return nil, failed
	}
	var all []*license
	for _, m := range modules {
		words, err := licenseOf(folders[m.Path+"@"+m.Version])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.Path, err)
		}
		i := slices.IndexFunc(all, func(l *license) bool { return l.text == words })
		if i < 0 {
			i, all = len(all), append(all, &license{text: words})
		}
		all[i].modules = append(all[i].modules, m.Path+" "+m.Version)
	}
	return all, nil
}

// licenseOf returns all licence files in a module's folder, joined.
func licenseOf(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var texts []string
	for _, e := range entries {
		if e.IsDir() || !licenseFile.MatchString(e.Name()) || path.Ext(e.Name()) == ".go" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return "", err
		}
		texts = append(texts, strings.TrimSpace(strings.ReplaceAll(string(text), "\r", ""))+"\n")
	}
	if len(texts) == 0 {
		return "", errors.New("it has no licence")
	}
	return strings.Join(texts, "\n"), nil
}
