package manifest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
)

// Read reads files, directories and, for the path "-", stdin. Directories are read recursively in the order of
// names: their .yaml, .yml and .json files, but nothing whose name begins with a dot.
//
// Every path must yield an object, so that an empty directory or the output of a failed generator is never taken
// for the wish to remove everything. The error is of the type Faults, and has all that were found.
func Read(paths []string, stdin io.Reader) (*Set, error) {
	r := reader{visited: map[string]bool{}}
	for _, path := range paths {
		if r.stopped {
			break
		}
		before := len(r.set.Objects) + len(r.faults)
		clear(r.visited)
		info, err := os.Stat(path)
		empty := "has no objects"
		switch {
		case path == "-":
			path = "standard input"
			r.stream(path, stdin)
		case strings.Contains(path, "://") && err != nil:
			r.fault(path, 0, "URLs are not fetched: download the file first")
		case err != nil:
			r.unreadable(path, err)
		case info.IsDir():
			empty = "has no objects in .yaml, .yml or .json files"
			r.directory(path)
		default:
			r.file(path) // also a pipe, as in <(helm template …)
		}
		if len(r.set.Objects)+len(r.faults) == before {
			r.fault(path, 0, "%s", empty)
		}
	}
	return r.result()
}

// generators has the files that mark a directory as a tool's input, and the command that renders it.
var generators = map[string]string{
	"Chart.yaml":         "helm template --include-crds NAME",
	"kustomization.yaml": "kubectl kustomize",
	"kustomization.yml":  "kubectl kustomize",
	"Kustomization":      "kubectl kustomize",
}

func (r *reader) directory(dir string) {
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		r.unreadable(dir, err)
		return
	}
	if r.visited[resolved] {
		return
	}
	r.visited[resolved] = true
	entries, err := os.ReadDir(dir)
	if err != nil {
		r.unreadable(dir, err)
		return
	}
	r.entries += len(entries)
	if r.entries > maxEntries {
		r.stop(dir, 0, "more than %d files and directories: name the directory that has the manifests", maxEntries)
		return
	}
	for _, e := range entries {
		if command, ok := generators[e.Name()]; ok {
			r.fault(filepath.Join(dir, e.Name()), 0, "this directory must be rendered first: run %s %s > rendered.yaml, and name that file instead",
				command, plain.Word(dir))
			return
		}
	}
	for _, e := range entries {
		if r.stopped || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		path := filepath.Join(dir, e.Name())
		info, err := os.Stat(path)
		switch {
		case err != nil: // a dangling link may have been a directory of manifests
			r.unreadable(path, err)
		case info.IsDir():
			r.directory(path)
		case !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))):
		case !info.Mode().IsRegular():
			r.fault(path, 0, "is not a regular file")
		default:
			r.file(path)
		}
	}
}

func (r *reader) file(path string) {
	f, err := os.Open(path)
	if err != nil {
		r.unreadable(path, err)
		return
	}
	defer f.Close()
	r.stream(path, f)
}

func (r *reader) stream(name string, in io.Reader) {
	text, err := io.ReadAll(io.LimitReader(in, int64(MaxBytes-r.bytes)+1))
	if err != nil {
		r.unreadable(name, err)
		return
	}
	objects := len(r.set.Objects)
	r.text(name, text)
	if len(r.set.Objects) > objects {
		r.set.Sources = append(r.set.Sources, Source{name, text})
	}
}

func (r *reader) unreadable(name string, err error) {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	r.fault(name, 0, "%v", err)
}
