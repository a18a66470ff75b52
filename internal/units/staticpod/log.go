package staticpod

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// logTail returns the end of the pod's newest log, for the unit's journal: kubectl logs needs the API
// server that may just have ended.
func logTail(p Pod) string {
	files, _ := filepath.Glob(p.Layout.Under(filepath.Join("/var/log/pods", "kube-system_"+p.Name+"-*", p.Name, "*.log")))
	var newest string
	var at time.Time
	var size int64
	for _, file := range files {
		if fi, err := os.Stat(file); err == nil && fi.ModTime().After(at) {
			newest, at, size = file, fi.ModTime(), fi.Size()
		}
	}
	f, err := os.Open(newest)
	if err != nil {
		return ""
	}
	defer f.Close()
	b := make([]byte, 4096)
	n, _ := f.ReadAt(b, max(size-int64(len(b)), 0))
	lines := strings.Split(strings.TrimSpace(string(b[:n])), "\n")
	return "; the end of " + newest + ":\n" + strings.Join(lines[max(len(lines)-5, 0):], "\n")
}
