package retire

import (
	"fmt"
	"os"
	"regexp"
	"slices"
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
	dirs := []string{config.LocalStorage{}.Dir()} // it may have volumes from before addons.storage.path was set
	if node.Settings != nil {
		dirs = slices.Compact(append(dirs, config.LocalStorage{Path: node.Settings.Volumes}.Dir()))
	}
	var sentences []string
	for _, dir := range dirs {
		entries, _ := os.ReadDir(l.Under(dir)) // most nodes have no such directory
		var claims []string
		for _, e := range entries {
			if m := volumeDir.FindStringSubmatch(e.Name()); m != nil {
				claims = append(claims, m[1]+"/"+m[2])
			}
		}
		if len(claims) > 0 {
			sentences = append(sentences, fmt.Sprintf("The volumes of %s cannot move to another node. Their data stays in %s.",
				strings.Join(claims, ", "), l.Under(dir)))
		}
	}
	return plain.Text(strings.Join(sentences, " "))
}
