package atomicfile

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/linux"
)

// Stamp returns a text that changes whenever one of the files changes, so that a caller only has to
// read them again if it did. For a directory, it covers the entries, but not those of directories inside
// it. The files may be missing.
func Stamp(paths ...string) string {
	var b strings.Builder
	for _, path := range paths {
		entries, err := os.ReadDir(path)
		if err != nil {
			stamp(&b, path)
			continue
		}
		for _, e := range entries {
			stamp(&b, path+"/"+e.Name())
		}
	}
	return b.String()
}

func stamp(b *strings.Builder, path string) {
	b.WriteString(path)
	if fi, err := os.Stat(path); err == nil {
		fmt.Fprintf(b, " %d %d", fi.ModTime().UnixNano(), fi.Size())
		if st, ok := fi.Sys().(*syscall.Stat_t); ok { // these also change if another file is moved here
			fmt.Fprintf(b, " %d %d", st.Ino, linux.ChangeTime(st))
		}
	}
	b.WriteByte('\n')
}
