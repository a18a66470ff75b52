package preflight

import (
	"os"
	"path/filepath"
	"strings"
)

// files reads a machine's files below a root, which is usually empty. A file that cannot be read counts as
// missing.
type files string

func (root files) text(path string) string {
	b, _ := os.ReadFile(filepath.Join(string(root), path))
	return strings.TrimSpace(string(b))
}

// has also counts a link that leads nowhere.
func (root files) has(path string) bool {
	_, err := os.Lstat(filepath.Join(string(root), path))
	return err == nil
}

// glob returns the matches of the patterns, without the root.
func (root files) glob(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		found, _ := filepath.Glob(filepath.Join(string(root), pattern))
		for _, path := range found {
			paths = append(paths, filepath.Join("/", strings.TrimPrefix(path, filepath.Join(string(root)))))
		}
	}
	return paths
}

// rows returns the words of each line of a file, except for comments.
func (root files) rows(path string) (rows [][]string) {
	for line := range strings.Lines(root.text(path)) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			rows = append(rows, words)
		}
	}
	return rows
}

func (root files) distribution() distribution { return parseOSRelease(root.text("/etc/os-release")) }

// container reports whether systemd runs in a container, whose kernel belongs to another machine.
func (root files) container() bool { return root.has("/run/systemd/container") }
