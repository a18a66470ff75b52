package layers

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Some text comes from another machine's hactl, which may be older, and is shown or explained according to its words.
// A new wording on either side would lose a warning or a hint without any error.
func TestPhrasesThatAreReadAreStillWritten(t *testing.T) {
	for reader, phrases := range map[string]map[string]string{
		"internal/desk/apply/board_lines.go": {
			"Next, once all masters are back":  "cmd/hactl/restore.go",
			"Nothing was restored":             "cmd/hactl/restore.go",
			"Not taken back":                   "internal/ops/restore/replace.go",
			"not checked: ":                    "internal/ops/netcheck/netcheck.go",
			"not hactl's":                      "internal/ops/converge/units.go",
			"is no node yet":                   "internal/ops/converge/node.go",
			"wait for its serving certificate": "internal/ops/worker/ready.go",
		},
		"internal/desk/apply/helm.go": {
			"is defined differently":   "internal/addons/manifest/manifest.go",
			"is also defined":          "internal/ops/addon/review.go",
			"it belongs to add-on":     "internal/addons/applier/observe.go",
			"is its CRD missing":       "internal/addons/applier/observe.go",
			"each time it is rendered": "internal/addons/generated/generated.go",
			"which value it had":       "internal/addons/generated/generated.go",
		},
		"internal/ops/addon/locate.go":             {"has no kind": "internal/addons/applier/observe.go"},
		"internal/etcdcluster/etcdadmin/upkeep.go": {`"hactl: `: "internal/etcdcluster/additions/detour/detour.go"},
	} {
		for phrase, writer := range phrases {
			for _, file := range []string{reader, writer} {
				if !strings.Contains(must.ReadFile(t, filepath.Join(root, file)), phrase) {
					t.Errorf("%s no longer has %q, which %s writes and %s reads", file, phrase, writer, reader)
				}
			}
		}
	}
}
