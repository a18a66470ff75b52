// Package jsonfile reads and writes small files of JSON. It writes them atomically, for their owner only.
package jsonfile

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// Read returns the value in a file. With an error it returns the zero value, even if a part of the
// file could be decoded. A missing file is fs.ErrNotExist, wrapped.
func Read[T any](path string) (T, error) {
	var v, none T
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		return none, err
	}
	return v, nil
}

// Format is the layout of a file.
type Format struct{ indent, end string }

// The formats.
var (
	Compact  = Format{}           // one line without a line break
	Line     = Format{"", "\n"}   // one line
	Indented = Format{"  ", "\n"} // for files that people read
)

// Write replaces the content of path by v. The directory must exist.
func (f Format) Write(path string, v any) error {
	text, err := json.Marshal(v)
	if f.indent != "" {
		text, err = json.MarshalIndent(v, "", f.indent)
	}
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(text, f.end...), 0o600)
}

// MkdirWrite is like Write, but creates missing directories.
func (f Format) MkdirWrite(path string, v any) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return f.Write(path, v)
}
