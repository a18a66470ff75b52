package retire

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/worker"
)

// volumeDir matches the names that the add-on storage gives its directories: the volume, and its claim's namespace and name.
var volumeDir = regexp.MustCompile(`^pvc-[-0-9a-f]+_([^_]+)_([^_]+)$`)

// volumeWarning returns sentences about the node's local volumes; empty: it has none. It reads the disk, because
// a node may not list volumes, and its cluster may be gone.
func volumeWarning(l layout.Layout, node *worker.Record) string {
	var storage config.LocalStorage
	if node.Settings != nil {
		storage.Path = node.Settings.Volumes
	}
	dir := l.Under(storage.Dir())
	entries, _ := os.ReadDir(dir) // most nodes have no such directory
	var claims []string
	for _, e := range entries {
		if m := volumeDir.FindStringSubmatch(e.Name()); m != nil {
			claims = append(claims, m[1]+"/"+m[2])
		}
	}
	if len(claims) == 0 {
		return ""
	}
	return plain.Text(fmt.Sprintf("The volumes of %s cannot move to another node, so their pods cannot run there. Their data stays in %s.", strings.Join(claims, ", "), dir))
}
