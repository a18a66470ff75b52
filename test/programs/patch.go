package programs

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// Patch changes one file of a module that a set requires.
type Patch struct {
	Module, File string
	// Every Old in the file becomes New, and there must be one. Without Old, New is the whole file.
	Old, New string
}

// patched copies set's module to dir, makes it use patched copies of its dependencies, and returns
// the directory of the copy.
func (s *Store) patched(ctx context.Context, set Set, dir string) (string, error) {
	main := filepath.Join(dir, "main")
	if err := os.CopyFS(main, os.DirFS(set.Module)); err != nil {
		return "", err
	}
	copies, edit := map[string]string{}, []string{"mod", "edit"}
	for _, p := range set.Patches {
		if copies[p.Module] == "" {
			source, err := s.Source(ctx, set, p.Module)
			if err != nil {
				return "", err
			}
			copies[p.Module] = filepath.Join(dir, p.Module)
			if err := os.CopyFS(copies[p.Module], os.DirFS(source)); err != nil {
				return "", fmt.Errorf("copy %s: %w", p.Module, err)
			}
			edit = append(edit, "-replace="+p.Module+"="+copies[p.Module])
		}
		if err := p.apply(copies[p.Module]); err != nil {
			return "", err
		}
	}
	set.Module = main
	return main, s.goCommand(ctx, set, edit, io.Discard, nil)
}

// Source returns the directory of a module that set requires, and downloads it if necessary.
func (s *Store) Source(ctx context.Context, set Set, module string) (string, error) {
	var out strings.Builder
	err := s.goCommand(ctx, set, []string{"mod", "download", module}, io.Discard, nil)
	if err == nil {
		err = s.goCommand(ctx, set, []string{"list", "-m", "-f", "{{.Dir}}", module}, &out, nil)
	}
	if err != nil {
		return "", s.explain(fmt.Errorf("download %s: %w", module, err), err)
	}
	return strings.TrimSpace(out.String()), nil
}

func (p Patch) apply(dir string) error {
	file, text := filepath.Join(dir, p.File), p.New
	if p.Old != "" {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if !strings.Contains(string(data), p.Old) {
			return fmt.Errorf("%s/%s does not contain %q", p.Module, p.File, p.Old)
		}
		text = strings.ReplaceAll(string(data), p.Old, p.New)
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

// source returns the directory and the version of the module that a set is built from.
func source(ctx context.Context, setIn func(root string) (Set, error), module string) (dir, version string, err error) {
	root, err := FindRoot(".")
	if err != nil {
		return "", "", err
	}
	set, err := setIn(root)
	if err != nil {
		return "", "", err
	}
	store, err := New(Config{})
	if err != nil {
		return "", "", err
	}
	dir, err = store.Source(ctx, set, module)
	return dir, set.Version, err
}
