package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers itself
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers itself
)

// descriptions reads all documents of the file.
func descriptions(path string, getenv func(string) string) ([]nfpm.Config, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var all []nfpm.Config
	for i, doc := range bytes.Split(text, []byte("\n---\n")) {
		d, err := nfpm.ParseWithEnvMapping(bytes.NewReader(doc), getenv)
		if err != nil {
			return nil, fmt.Errorf("%s, document %d: %w", path, i+1, err)
		}
		all = append(all, d)
	}
	return all, nil
}

// pack builds one package in every format, with its bill of materials, and returns the names of the
// files.
func (b *build) pack(d nfpm.Config, arch string) ([]string, error) {
	// The paths in the description are relative to this folder.
	if err := os.Chdir(filepath.Join(b.stage, arch)); err != nil {
		return nil, err
	}
	var made []string
	for _, format := range b.formats {
		info, err := b.info(d, arch, format)
		if err != nil {
			return nil, err
		}
		var name string
		var data bytes.Buffer
		if format == "tar.gz" {
			name = fmt.Sprintf("%s_%s_linux_%s.tar.gz", info.Name, b.versionOf(d), arch)
			err = tarball(info, &data)
		} else {
			var packager nfpm.Packager
			if packager, err = nfpm.Get(format); err != nil {
				return nil, err
			}
			name = packager.ConventionalFileName(info)
			err = packager.Package(info, &data)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", format, err)
		}
		if err := b.save(name, data.Bytes()); err != nil {
			return nil, err
		}
		made = append(made, name)
	}
	bill, err := b.bill(d, arch, programsOf(d.Name))
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s_%s_linux_%s.cdx.json", d.Name, b.versionOf(d), arch)
	return append(made, name), b.save(name, bill)
}

func (b *build) save(name string, data []byte) error {
	fmt.Fprintf(os.Stderr, "packages: %s, %.1f MB\n", name, float64(len(data))/1e6)
	return os.WriteFile(filepath.Join(b.out, name), data, 0o644)
}

// versionOf returns the package's own version, or else hactl's.
func (b *build) versionOf(d nfpm.Config) string {
	if ofKubernetes(d.Name) {
		return b.kube
	}
	return b.version
}

// info returns a description with the fields that all packages have in common.
func (b *build) info(d nfpm.Config, arch, format string) (*nfpm.Info, error) {
	info, err := d.Get(format)
	if err != nil {
		return nil, err
	}
	info.Version, info.Arch = b.versionOf(d), arch
	info.Prerelease, info.VersionMetadata = "", ""
	info.Maintainer = "The hactl authors <hactl@users.noreply.github.com>"
	info.Vendor, info.Homepage, info.License = "hactl", "https://github.com/hactl/hactl", "Apache-2.0"
	info.MTime = b.time
	info.RPM.BuildHost = "hactl" // instead of this machine's name
	info.Deb.Compression, info.RPM.Compression = "gzip:6", "gzip:6"
	// Modes must not depend on the umask with which the repository was cloned.
	for i, c := range info.Contents {
		if c.Type == files.TypeSymlink {
			continue
		}
		copied := *c
		copied.FileInfo = &files.ContentFileInfo{Mode: 0o644, MTime: b.time}
		if c.Type == files.TypeDir || slices.Contains(programsOf(d.Name), c.Source) {
			copied.FileInfo.Mode = 0o755
		}
		info.Contents[i] = &copied
	}
	return nfpm.WithDefaults(info), nil
}

// tarball writes the files of a package with paths relative to the root folder: tar -C / -xzf
// installs them.
func tarball(info *nfpm.Info, w io.Writer) error {
	contents, err := files.PrepareForPackager(info.Contents, info.Umask, "tar.gz", false, info.MTime)
	if err != nil {
		return err
	}
	zipped, err := gzip.NewWriterLevel(w, 6)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(zipped)
	for _, c := range contents {
		h := &tar.Header{
			Typeflag: tar.TypeReg, Name: strings.TrimPrefix(c.Destination, "/"), Mode: int64(c.Mode().Perm()),
			ModTime: info.MTime, Uname: "root", Gname: "root", Format: tar.FormatGNU,
		}
		switch c.Type {
		case files.TypeDir:
			h.Typeflag = tar.TypeDir
		case files.TypeImplicitDir:
			continue // these folders belong to the system, or tar creates them
		case files.TypeSymlink:
			h.Typeflag, h.Linkname, h.Mode = tar.TypeSymlink, c.Source, 0o777
		default:
			if err := addFile(archive, h, c.Source); err != nil {
				return err
			}
			continue
		}
		if err := archive.WriteHeader(h); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), zipped.Close())
}

func addFile(archive *tar.Writer, h *tar.Header, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return err
	}
	h.Size = fi.Size()
	if err := archive.WriteHeader(h); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}

const sumsFile = "SHA256SUMS"

// removeEarlier removes the files of earlier runs, so that hactl_*.deb matches only one version.
func removeEarlier(dir string) error {
	sums, err := os.ReadFile(filepath.Join(dir, sumsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(sums)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if name == "" || name != filepath.Base(name) {
			return fmt.Errorf("%s has the line %q", sumsFile, line)
		}
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.Remove(filepath.Join(dir, sumsFile))
}

// writeSums writes SHA256SUMS, in the format of sha256sum --check.
func writeSums(dir string, names []string) error {
	slices.Sort(names)
	var sums bytes.Buffer
	for _, name := range names {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(data), name)
	}
	return os.WriteFile(filepath.Join(dir, sumsFile), sums.Bytes(), 0o644)
}
