package docs

import (
	"path/filepath"
	"strings"
	"testing"
)

// Words are counted as by wc -w. If a limit is reached, say fewer things, and keep the sentences whole.
func TestTheManualStaysShort(t *testing.T) {
	const maxGuides, maxManual = 30_000, 55_000

	dir := filepath.Join(root, "docs")
	pages := read(t, `^\.\./docs/.*\.md$`)
	delete(pages, filepath.Join(dir, "reference", "cli.md")) // generated

	_, index, _ := strings.Cut(pages[filepath.Join(dir, "README.md")], "\n## Guides\n")
	index, _, _ = strings.Cut(index, "\n## ")
	isGuide := map[string]bool{}
	for _, m := range link.FindAllStringSubmatch(index, -1) {
		file, _, _ := strings.Cut(m[1], "#")
		isGuide[filepath.Join(dir, file)] = true
	}

	var guides, manual int
	for path, text := range pages {
		words := len(strings.Fields(text))
		manual += words
		if isGuide[path] {
			guides += words
		}
	}
	t.Logf("the guides have %d words, and the manual has %d", guides, manual)
	if guides == 0 {
		t.Error("docs/README.md lists no guides")
	}
	if guides > maxGuides || manual > maxManual {
		t.Errorf("want at most %d and %d", maxGuides, maxManual)
	}
}
