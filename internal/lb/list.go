package lb

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/jsonfile"
)

const maxListBytes = 1 << 20

// ParseList parses a list of backends: one on each line, in the form of --backend. Empty lines
// and text after a # are ignored. It returns all errors, with their lines.
func ParseList(data []byte) ([]Backend, error) {
	if len(data) > maxListBytes {
		return nil, fmt.Errorf("%d bytes: want at most %d", len(data), maxListBytes)
	}
	var (
		list []Backend
		errs []error
		at   = map[string]int{}
	)
	n := 0
	for line := range bytes.Lines(bytes.TrimPrefix(data, []byte("\ufeff"))) { // the byte order mark of editors on Windows
		n++
		text, _, _ := strings.Cut(string(line), "#")
		text = strings.TrimSpace(text)
		if text == "" {
			continue
		}
		b, err := ParseBackend(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", n, err))
			continue
		}
		for _, key := range []string{"address " + b.Address, "name " + b.Name} {
			if first, twice := at[key]; twice {
				errs = append(errs, fmt.Errorf("line %d: %s is on line %d already", n, key, first))
				break
			}
		}
		at["address "+b.Address], at["name "+b.Name] = n, n
		list = append(list, b)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return checkList(list)
}

// Source returns the list of backends. It is called every second, so it should be cheap if
// nothing has changed. After Reload it is called with force set, and must then read the list even
// if nothing seems to have changed.
type Source func(force bool) ([]Backend, error)

// Static returns a source that never changes.
func Static(list []Backend) Source {
	return func(bool) ([]Backend, error) { return list, nil }
}

// File returns a source that follows a file in the format of ParseList. It returns an error
// while the file is unreadable or invalid.
func File(path string) Source {
	return Watched([]string{path}, func() ([]Backend, error) {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("read the list of backends: %w", err)
		}
		list, err := ParseList(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		return list, nil
	})
}

// Watched returns a source that calls load again only if force is set, or if one of the paths has
// changed, or a file in one that is a directory.
func Watched(paths []string, load func() ([]Backend, error)) Source {
	var (
		mu   sync.Mutex
		last string
		list []Backend
		err  error
	)
	return func(force bool) ([]Backend, error) {
		mu.Lock()
		defer mu.Unlock()
		now := atomicfile.Stamp(paths...)
		if force || now != last {
			list, err = load()
			last = now
		}
		return list, err
	}
}

// savedList is the content of Config.StateFile.
type savedList struct {
	Version  int       `json:"version"` // 1
	Saved    time.Time `json:"saved"`
	Source   string    `json:"source,omitempty"` // Config.SourceName
	Backends []Backend `json:"backends"`
	// Addresses are those of the host names in Backends, because DNS may be down, too.
	Addresses map[string][]netip.Addr `json:"addresses,omitempty"`
	// Drained are the backends that operators have drained. Files of older versions do not have
	// it.
	Drained []string `json:"drained,omitempty"`
}

// saveList writes s to path, for a start while the source or DNS is down. It leaves a file with the same
// content alone: after a crash, clients wait for this, and the disk may be busy.
func saveList(path string, s savedList) error {
	s.Version, s.Saved = 1, s.Saved.UTC()
	if old, err := loadList(path, s.Source); err == nil && old.Source == s.Source && slices.Equal(old.Backends, s.Backends) &&
		slices.Equal(old.Drained, s.Drained) && maps.EqualFunc(old.Addresses, s.Addresses, slices.Equal) {
		return nil
	}
	return jsonfile.Indented.MkdirWrite(path, s)
}

// loadList reads a file of saveList. It returns fs.ErrNotExist if there is none, or if its list
// is from another source: otherwise two balancers that share a file would serve each other's
// backends.
func loadList(path, source string) (savedList, error) {
	if path == "" {
		return savedList{}, fs.ErrNotExist
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return savedList{}, fmt.Errorf("read the kept list of backends: %w", err)
	}
	s, err := decodeList(data)
	if err == nil && s.Source != "" && s.Source != source { // older versions did not write it
		return savedList{}, fs.ErrNotExist
	}
	return s, err
}

func decodeList(data []byte) (s savedList, err error) {
	if len(data) > maxListBytes {
		return savedList{}, fmt.Errorf("kept list of backends: %d bytes: want at most %d", len(data), maxListBytes)
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return savedList{}, fmt.Errorf("kept list of backends: %w", err)
	}
	if s.Version != 1 {
		return savedList{}, fmt.Errorf("kept list of backends: version %d: want 1", s.Version)
	}
	if s.Backends, err = checkList(s.Backends); err != nil {
		return savedList{}, fmt.Errorf("kept list of backends: %w", err)
	}
	for host, addrs := range s.Addresses {
		s.Addresses[host] = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return !a.IsValid() })
	}
	return s, nil
}
