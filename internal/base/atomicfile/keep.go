package atomicfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
)

const copySuffix = ".before-hactl"

// KeepCopy copies a file that is about to be replaced to PATH.before-hactl, for its owner only.
// Earlier copies stay: a different content gets a number. A missing file needs no copy.
func KeepCopy(path string) error {
	_, err := keepCopy(path)
	return err
}

// KeepIfOther is KeepCopy for a file that is about to get the content next. It returns the path of
// the copy; empty if the file is missing, or has that content.
func KeepIfOther(path string, next []byte) (kept string, err error) {
	if now, err := os.ReadFile(path); err == nil && bytes.Equal(now, next) {
		return "", nil
	}
	return keepCopy(path)
}

func keepCopy(path string) (string, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	for n, to := 2, path+copySuffix; err == nil; n, to = n+1, path+copySuffix+"."+strconv.Itoa(n) {
		var earlier []byte
		switch earlier, err = os.ReadFile(to); {
		case errors.Is(err, fs.ErrNotExist):
			return to, Write(to, data, 0o600)
		case err == nil && bytes.Equal(earlier, data):
			return to, nil
		}
	}
	return "", err
}

// UnusedName returns prefix and the present time in a format. If that path exists, it takes a later time, so that
// what is kept there never replaces what was kept a moment before.
func UnusedName(prefix, format string) string {
	for at := time.Now().UTC(); ; at = at.Add(time.Millisecond) {
		if name := prefix + at.Format(format); !ondisk.Exists(name) {
			return name
		}
	}
}

// Copies lists the copies that KeepCopy has made in dir.
func Copies(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // without the directory, there are none
	for _, e := range entries {
		if strings.Contains(e.Name(), copySuffix) && !strings.HasPrefix(e.Name(), ".") {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}
