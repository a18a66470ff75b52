package support

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// descriptions describes the files of a master's part, by the beginning of their names.
var descriptions = []struct{ name, what string }{
	{"cluster.yaml", "the effective configuration"},
	{"flags.txt", "the command line of each component"},
	{"hactl.txt", "the version of hactl that gathered this"},
	{"trends.json", "a week of metrics: etcd's size and speed, the API servers' connections"},
	{"host/", "the machine: kernel, memory, load, mounts"},
	{"log/", "the end of the log"},
	{"metrics/", "the component's metrics"},
}

func (f File) what() string {
	_, name, _ := strings.Cut(f.Name, "/")
	for _, w := range descriptions {
		if f.What == "" && strings.HasPrefix(name, w.name) {
			return w.what
		}
	}
	return f.What
}

// Contents lists the files, for the archive's first file CONTENTS.txt. missing are the things
// that could not be collected, each with the reason.
func Contents(files []File, missing []string) string {
	var b strings.Builder
	for _, f := range files {
		fmt.Fprintf(&b, "%9d  %-44s  %s\n", len(f.Text), f.Name, f.what())
	}
	for _, m := range missing {
		fmt.Fprintf(&b, "  missing  %s\n", m)
	}
	return b.String()
}

// Archive writes the files as a compressed tar, below a directory with the given name, starting with
// the list of contents.
func Archive(w io.Writer, dir, contents string, files []File) error {
	packed := gzip.NewWriter(w)
	out := tar.NewWriter(packed)
	errs := []error{addFile(out, path.Join(dir, "CONTENTS.txt"), []byte(contents))}
	for _, f := range files {
		errs = append(errs, addFile(out, path.Join(dir, path.Clean("/"+f.Name)), f.Text))
	}
	return errors.Join(append(errs, out.Close(), packed.Close())...)
}
