package layout

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// A name that StateEntries lacks would outlast hactl reset.
func TestStateEntriesHaveEveryName(t *testing.T) {
	for file, pattern := range map[string]string{
		"names.go":  `(?m)^\t\w+Name += "([^"]+)"`,
		"layout.go": `"var/lib/hactl/([^"/]+)`,
	} {
		text, err := os.ReadFile(file)
		names := regexp.MustCompile(pattern).FindAllSubmatch(text, -1)
		if len(names) < 10 {
			t.Fatalf("%s has only %d names: %v", file, len(names), err)
		}
		for _, name := range names {
			if !isStateEntry(string(name[1])) {
				t.Errorf("add %s, from %s, to StateEntries", name[1], file)
			}
		}
	}
	for _, name := range []string{"member", "lost+found", "backups", "etcd.bak", "etcd-old", "s3.json", ".snapshots"} {
		if isStateEntry(name) {
			t.Errorf("%s would be removed, but hactl does not create it", name)
		}
	}
}

func isStateEntry(name string) bool {
	return slices.ContainsFunc(StateEntries(), func(p string) bool { match, _ := filepath.Match(p, name); return match })
}
