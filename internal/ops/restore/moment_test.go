package restore

import (
	"encoding/json"
	"testing"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/journal"
)

// Each run begins the journal anew, so a second interruption hides how far the first run came.
func TestAMomentSurvivesASecondInterruption(t *testing.T) {
	from := From{Backup: "dir", To: "10m ago"}
	for pending, want := range map[string]string{"": "", "another": "", "prod-1": "noon"} {
		l := layout.Layout{Root: t.TempDir()}
		j, _, err := journal.Open(l, journal.CommandRestore)
		if err != nil {
			t.Fatal(err)
		}
		j.Restore = &journal.RestoreRecord{Backup: "prod-1", Asked: from.asked(), Moment: "noon"}
		if err := json.Unmarshal([]byte(`[{"name": "backup"}]`), &j.Steps); err != nil {
			t.Fatal(err)
		}
		if err = j.Write(); err == nil && pending != "" {
			err = checkpoint.Begin(l, "", pending)
		}
		if j.Close(); err != nil {
			t.Fatal(err)
		}
		if got := continuedMoment(l, from); got != want {
			t.Errorf("with a pending restore of %q: got %q, want %q", pending, got, want)
		}
	}
}
