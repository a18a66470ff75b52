package main

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/backup/checkpoint"
)

// Nothing runs after an abandoned restore, and starting the services would be wrong.
func TestStatusAfterAnAbandonedRestore(t *testing.T) {
	m := newOnlyMaster(t)
	m.backedUp()
	if err := checkpoint.Begin(m.layout, "a", "prod-1"); err != nil {
		t.Fatal(err)
	}
	out, talk, _ := hactl(t, "", "status", "--root", m.layout.Root)
	_, hint, _ := strings.Cut(out, "try: ")
	hint, _, _ = strings.Cut(hint, "try: ")
	if !strings.Contains(out, "the restore of prod-1") || !strings.Contains(hint, "to continue") || !strings.Contains(hint, "--undo") {
		t.Errorf("%s%s", out, talk)
	}
}
