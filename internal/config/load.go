package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
)

// Load reads a master's cluster.yaml, and merges its drop-ins over it in the order of their
// names; see LoadOn.
func Load(l layout.Layout) (*Cluster, error) {
	files, err := filesOf(l)
	if err != nil {
		return nil, err
	}
	c, err := loadFiles(os.ReadFile, files, l.RootFlag())
	if err == nil {
		c.Kubernetes.addMachine(l, files)
	}
	if err != nil && l.Root != "" && errors.Is(err, fs.ErrNotExist) {
		// The directory of several masters is easily taken for that of one.
		below := layout.Layout{Root: filepath.Join(l.Root, "*")}
		if roots, globErr := filepath.Glob(below.ConfigFile()); globErr == nil && len(roots) > 0 {
			return nil, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("--root %s", plain.Word(strings.TrimSuffix(roots[0], layout.Layout{}.ConfigFile())))
		}
	}
	return c, err
}

// filesOf lists the files of a master's configuration. Later ones take precedence.
func filesOf(l layout.Layout) ([]string, error) {
	dropIns, err := filepath.Glob(filepath.Join(l.ConfigDropIns(), "*.yaml"))
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", l.ConfigDropIns(), err)
	}
	slices.Sort(dropIns)
	return append([]string{l.ConfigFile()}, dropIns...), nil
}

// Misnamed lists files in directories of drop-ins that are ignored because their names end in .yml.
func Misnamed(dirs ...string) []*FieldError {
	var all []*FieldError
	for _, dir := range dirs {
		files, _ := filepath.Glob(filepath.Join(dir, "*.yml")) // fails only for an invalid pattern
		for _, f := range files {
			all = append(all, &FieldError{At: f, Err: errors.New("not read: the name of a drop-in must end in .yaml")})
		}
	}
	return all
}

// LoadFiles reads file, which must contain apiVersion and kind, and merges the drop-ins over it
// in the given order: mappings are merged field by field, a list replaces the previous one, and a
// field without a value (null) gets its default again. Fields that no file has get their
// defaults.
//
// The error has the exit code exitcode.Usage. It joins a *FieldError for each fault (see
// FieldErrors). Errors from reading files are wrapped, so that errors.Is(err, fs.ErrNotExist)
// finds a missing file.
func LoadFiles(file string, dropIns ...string) (*Cluster, error) {
	files, args := append([]string{file}, dropIns...), ""
	for _, f := range files {
		args += " " + plain.Word(f)
	}
	return loadFiles(os.ReadFile, files, args)
}

// LoadFrom is LoadFiles for files that are not on the disk, such as those in a backup. The first one
// is the main file.
func LoadFrom(read func(name string) ([]byte, error), files []string) (*Cluster, error) {
	return loadFiles(read, files, "")
}

// loadFiles reads the files. args make hactl config validate read the same ones, for the hint.
func loadFiles(read func(name string) ([]byte, error), files []string, args string) (*Cluster, error) {
	sources, unread := readSources(read, files)
	if len(unread) > 0 {
		err := &exitcode.Error{Code: exitcode.Usage, Err: errors.Join(unread...)}
		if errors.Is(err, fs.ErrNotExist) {
			err = err.WithHint("hactl config init -f %s ADDRESS…", plain.Word(files[0]))
			if strings.HasSuffix(files[0], layout.Layout{}.ConfigFile()) {
				err = err.WithHint("hactl config print-defaults > %s", files[0])
			}
			if files[0] == (layout.Layout{}).ConfigFile() {
				err.Hint += ", for a new master; on your own machine: --config cluster.yaml, if the command has that flag, or run this on a master"
			}
		}
		return nil, err
	}
	d, c := decodeAll(sources)
	return d.finish(c, args)
}

// Locate sets At in faults that were found in a Cluster after it was loaded. It reads files again:
// a file and its drop-ins, or those of l if there are none.
func Locate(faults []*FieldError, l layout.Layout, files ...string) {
	d := decodeAgain(l, files)
	for _, f := range faults {
		f.At = d.where(f.Path)
	}
}

// Misread lists the values that are valid, but are left out or not read as they were probably meant. It reads
// the files again, as Locate does.
func Misread(l layout.Layout, files ...string) []*FieldError { return decodeAgain(l, files).doubts }

func decodeAgain(l layout.Layout, files []string) *decoder {
	if len(files) == 0 {
		files, _ = filesOf(l) // without them, faults still have their paths
	}
	sources, _ := readSources(os.ReadFile, files)
	d, _ := decodeAll(sources)
	return d
}

// Parse reads the content of one file, which errors call name. See LoadFiles.
func Parse(name string, data []byte) (*Cluster, error) {
	d, c := decodeAll([]source{{name, data}})
	return d.finish(c, "")
}

// source is a file's name and content.
type source struct {
	name string
	data []byte
}

// readSources returns the files that can be read, and an error for each of the others.
func readSources(read func(name string) ([]byte, error), files []string) (sources []source, unread []error) {
	for _, name := range files {
		data, err := read(name)
		if err != nil {
			unread = append(unread, fmt.Errorf("read the configuration: %w", err))
			continue
		}
		sources = append(sources, source{name, data})
	}
	return sources, unread
}

// decodeAll merges the files over their defaults. With V1 those depend on what all files together
// say, so the files are read twice.
func decodeAll(files []source) (*decoder, *Cluster) {
	files = placeDiscovered(files)
	d, c := decodeOver(Default, files)
	if c.APIVersion == V1 {
		d, c = decodeOver(c.defaults, files)
	}
	c.normalize()
	return d, c
}

func decodeOver(defaults func() *Cluster, files []source) (*decoder, *Cluster) {
	d, c := &decoder{defaults: defaults, at: map[string]string{}}, defaults()
	for i, f := range files {
		d.read(f.name, f.data, c)
		if i == 0 {
			d.requireHeader(f.name)
		}
	}
	return d, c
}

// requireHeader requires apiVersion and kind in the first file, so that later formats can be
// distinguished.
func (d *decoder) requireHeader(file string) {
	if slices.ContainsFunc(d.faults, func(f *FieldError) bool { return f.Path == "" }) { // it could not be read at all, so this fault would only distract
		return
	}
	for _, h := range []struct{ field, want string }{{"apiVersion", V1}, {"kind", Kind}} {
		if _, ok := d.at[h.field]; !ok {
			d.faults = append(d.faults, &FieldError{Path: h.field, At: file,
				Err: fmt.Errorf("missing; write %s: %s", h.field, h.want)})
		}
	}
}

// finish validates what was read, and joins all faults.
func (d *decoder) finish(c *Cluster, args string) (*Cluster, error) {
	broken := map[string]bool{} // by path; "": a whole file
	for _, f := range d.faults {
		broken[f.Path] = true
	}
	if !broken[""] {
		for _, f := range c.validate() {
			if broken[f.Path] {
				continue // the reason why it was not read is reported already
			}
			f.At = d.where(f.Path)
			d.faults = append(d.faults, f)
		}
	}
	if len(d.faults) == 0 {
		return c, nil
	}
	for _, f := range d.faults {
		if mayBeSecret(f) {
			f.Value = ""
		}
	}
	return nil, (&exitcode.Error{Code: exitcode.Usage, Err: joinFields(d.faults)}).
		WithHint("hactl config validate%s; docs/reference/config.md explains each field", args)
}

// where returns the file and line of path, or of its nearest parent in a file.
func (d *decoder) where(path string) string {
	for path != "" {
		if at, ok := d.at[path]; ok {
			return at
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return d.at[""]
}
