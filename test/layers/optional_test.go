package layers

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// wiring lists the only files and directories of the core that may import an optional part.
var wiring = []string{
	"cmd/hactl/",                   // each command calls its part
	"internal/agent/optional.go",   // creates the parts that run in the agent
	"internal/ops/worker/fence.go", // installs and removes a node's fencer
	"internal/ops/worker/units.go", // installs and removes a node's unit for the volumes
}

// optionalParts reads the packages of the optional parts from their table in ARCHITECTURE.md.
func optionalParts(t *testing.T) (all layers) {
	_, section, _ := strings.Cut(must.ReadFile(t, filepath.Join(root, "ARCHITECTURE.md")), "\n## Optional parts\n")
	section, _, _ = strings.Cut(section, "\n## ")
	packages := imports(t)
	for _, row := range regexp.MustCompile("(?m)\\| (`[^|]+`) \\|$").FindAllStringSubmatch(section, -1) {
		for name := range strings.SplitSeq(row[1], ", ") {
			pkg := "internal/" + strings.Trim(name, "`")
			if _, exists := packages[pkg]; !exists {
				t.Errorf("ARCHITECTURE.md names %s, which is no package", pkg)
			}
			all = append(all, pkg)
		}
	}
	return all
}

func TestTheCoreImportsNoOptionalPart(t *testing.T) {
	optional, used := optionalParts(t), map[string]bool{}
	eachFile(t, func(path string, text []byte) {
		if optional.of(path) >= 0 {
			return
		}
		for _, imp := range must.Get(parser.ParseFile(token.NewFileSet(), path, text, parser.ImportsOnly))(t).Imports {
			pkg := strings.TrimPrefix(strings.Trim(imp.Path.Value, `"`), module)
			if optional.of(pkg) < 0 {
				continue
			}
			if i := slices.IndexFunc(wiring, func(prefix string) bool { return strings.HasPrefix(path, prefix) }); i >= 0 {
				used[wiring[i]] = true
			} else {
				t.Errorf("%s imports the optional %s: move what it needs into the core, or its code into that part", path, pkg)
			}
		}
	})
	for _, place := range wiring {
		if !used[place] {
			t.Errorf("%s imports no optional part: remove it from the list", place)
		}
	}
}
