package images

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/test/hosts"
)

// tools are the packages that this package itself uses. As one list, they are unpacked once.
func tools() []string { return []string{"busybox-static", "docker-registry", "iptables", "nftables"} }

// Loader is the dynamic loader, which conda-forge's Go programs need although they use no library.
func Loader() Debian { return Debian{Packages: tools(), Files: []string{"/lib*/ld-linux*"}} }

func (l layer) addBusybox(ctx context.Context) error {
	tree, err := hosts.Unpacked(ctx, tools())
	if err != nil {
		return err
	}
	const busybox = "/bin/busybox"
	applets, err := run(ctx, "", tree+busybox, "--list")
	for name := range strings.FieldsSeq(applets) {
		l["/bin/"+name] = entry{link: "busybox"}
	}
	l[busybox] = entry{mode: 0o755, source: tree + busybox}
	return err
}

func (l layer) addDebian(ctx context.Context, d Debian) error {
	if len(d.Files) == 0 {
		return nil
	}
	tree, err := hosts.Unpacked(ctx, d.Packages)
	if err != nil {
		return err
	}
	taken := layer{}
	for _, pattern := range d.Files {
		files, err := filepath.Glob(tree + pattern)
		if err == nil && len(files) == 0 {
			err = fs.ErrNotExist
		}
		for _, file := range files {
			err = errors.Join(err, taken.take(tree, strings.TrimPrefix(file, tree)))
		}
		if err != nil {
			return fmt.Errorf("take %s from %s: %w", pattern, strings.Join(d.Packages, ", "), err)
		}
	}
	maps.Copy(l, taken)
	return nil
}

// take adds a file of tree and whatever it refers to: a directory's files, a link's target, a
// program's libraries.
func (l layer) take(tree, name string) error {
	if _, done := l[name]; done {
		return nil
	}
	info, err := os.Lstat(tree + name)
	if err != nil {
		return err
	}
	var more []string
	switch {
	case info.IsDir():
		l[name] = entry{mode: 0o755, dir: true}
		var files []fs.DirEntry
		files, err = os.ReadDir(tree + name)
		for _, f := range files {
			more = append(more, path.Join(name, f.Name()))
		}
	case info.Mode()&fs.ModeSymlink != 0:
		var target string
		target, err = os.Readlink(tree + name)
		l[name] = entry{link: target}
		if !path.IsAbs(target) {
			target = path.Join(path.Dir(name), target)
		}
		if _, err := os.Lstat(tree + target); err == nil { // otherwise it is in another package
			more = []string{target}
		}
	default:
		l[name] = entry{mode: int64(info.Mode().Perm()), source: tree + name}
		more, err = libraries(tree, name)
	}
	for _, name := range more {
		err = errors.Join(err, l.take(tree, name))
	}
	return err
}

// libraries returns the paths of the loader and the shared libraries that a file names, if it is a
// program or a library.
func libraries(tree, name string) (paths []string, err error) {
	f, err := elf.Open(tree + name)
	if err != nil {
		return nil, nil // a file of another kind
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			loader, err := io.ReadAll(p.Open())
			if err != nil {
				return nil, err
			}
			paths = append(paths, strings.TrimRight(string(loader), "\x00"))
		}
	}
	needed, err := f.ImportedLibraries()
	if err != nil {
		return nil, err
	}
	for _, library := range needed {
		var found []string
		for _, dir := range []string{"/lib/*-linux-gnu/", "/usr/lib/*-linux-gnu/", "/usr/lib/", "/usr/lib/*-linux-gnu/*/"} {
			if found, _ = filepath.Glob(tree + dir + library); len(found) > 0 {
				break
			}
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("%s needs %s, which none of the packages has", name, library)
		}
		paths = append(paths, strings.TrimPrefix(found[0], tree))
	}
	return paths, nil
}
