package images

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// layer is a tree of files, by absolute path. Directories above them need not be listed.
type layer map[string]entry

// entry is a directory, a symbolic link, a copy of a file of the machine, or a text.
type entry struct {
	mode   int64
	dir    bool
	link   string
	source string
	text   string
}

const (
	passwd = `root:x:0:0:root:/root:/bin/sh
nonroot:x:65532:65532:nonroot:/tmp:/bin/false
nobody:x:65534:65534:nobody:/:/bin/false
`
	group = "root:x:0:\nnonroot:x:65532:\nnogroup:x:65534:\n"
)

// layers returns the content of the image: first what images may have in common, then its own.
func (i Image) layers(ctx context.Context) ([]layer, error) {
	base := layer{
		"/etc/passwd": {mode: 0o644, text: passwd}, "/etc/group": {mode: 0o644, text: group},
		"/tmp": {mode: 0o1777, dir: true}, "/run": {mode: 0o755, dir: true}, "/var/run": {link: "../run"},
	}
	if i.Shell {
		if err := base.addBusybox(ctx); err != nil {
			return nil, err
		}
	}
	if err := base.addDebian(ctx, i.Debian); err != nil {
		return nil, err
	}
	own := layer{}
	for name, source := range i.Programs {
		file, err := source(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		own[name] = entry{mode: 0o755, source: file}
		if i.Setuid {
			own[name] = entry{mode: 0o4755, source: file}
		}
	}
	for name, text := range i.Files {
		own[name] = entry{mode: 0o644, text: text}
		if strings.HasPrefix(text, "#!") {
			own[name] = entry{mode: 0o755, text: text}
		}
	}
	for name, target := range i.Links {
		own[name] = entry{link: target}
	}
	for _, name := range i.Dirs {
		own[name] = entry{mode: 0o777, dir: true}
	}
	if len(own) == 0 {
		return []layer{base}, nil
	}
	return []layer{base, own}, nil
}

// write writes the layer as a tar archive, in the order of its paths.
func (l layer) write(w io.Writer) error {
	all := maps.Clone(l)
	for name := range l {
		if !path.IsAbs(name) {
			return fmt.Errorf("%s is not an absolute path", name)
		}
		for dir := path.Dir(name); dir != "/"; dir = path.Dir(dir) {
			if _, ok := all[dir]; !ok {
				all[dir] = entry{mode: 0o755, dir: true}
			}
		}
	}
	archive := tar.NewWriter(w)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].write(archive, name[1:]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return archive.Close()
}

func (e entry) write(archive *tar.Writer, name string) error {
	switch {
	case e.dir:
		return archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: e.mode})
	case e.link != "":
		return archive.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Mode: 0o777, Linkname: e.link})
	}
	content, size := io.Reader(strings.NewReader(e.text)), int64(len(e.text))
	if e.source != "" {
		f, err := os.Open(e.source)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		content, size = f, info.Size()
	}
	if err := archive.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: e.mode, Size: size}); err != nil {
		return err
	}
	_, err := io.Copy(archive, content)
	return err
}
