// Package mounts reads the kernel's table of what is mounted where, and removes directories
// without touching what is mounted in them.
package mounts

import "strings"

// Mount is a line of the table.
type Mount struct {
	Dir, Kind string // mount point, and type of the file system
	Options   []string
}

// Parse reads a table as /proc/mounts has it, see fstab(5), in its order.
func Parse(table string) []Mount {
	var all []Mount
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) >= 4 {
			all = append(all, Mount{Unescape(f[1]), f[2], strings.Split(f[3], ",")})
		}
	}
	return all
}

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// Unescape undoes what the kernel does to a path, so that it is one word.
func Unescape(path string) string { return unescape.Replace(path) }
