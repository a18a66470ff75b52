package backups

import (
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
)

// There is an event when something begins to be wrong with the backups, one when it ends, and none
// in between.
func TestTroubleWithBackupsIsRecordedOnce(t *testing.T) {
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	plan := config.Backup{Every: time.Hour, To: []string{"dir:///b", "s3://b"}}
	away := &ledger.Failure{Since: now, Error: "away"}
	made := func(ago time.Duration, failed *ledger.Failure) ledger.State {
		return ledger.State{Destinations: []ledger.Destination{{URL: "dir:///b", Made: now.Add(-ago)}, {URL: "s3://b", Made: now.Add(-ago), Failed: failed}}}
	}
	var told []ledger.Trouble
	for _, step := range []struct {
		what  string
		state ledger.State
		plan  config.Backup
		want  []string
	}{
		{"all is well", made(time.Hour, nil), plan, nil},
		{"late", made(3*time.Hour, nil), plan, []string{"warn backup-late"}},
		{"still late", made(4*time.Hour, nil), plan, nil},
		{"a place fails", made(time.Hour, away), plan, []string{"warn backup-failing", "end backup-late"}},
		{"all fail", ledger.State{Failed: away, Destinations: made(time.Hour, away).Destinations}, plan, []string{"warn backup-failing"}},
		{"switched off", made(time.Hour, away), config.Backup{Every: time.Hour}, []string{"end backup-failing", "end backup-failing"}},
		{"and still", made(9*time.Hour, away), config.Backup{Every: time.Hour}, nil},
	} {
		step.state.Troubles = told
		troubles, events := troubleEvents(step.state, step.plan, now)
		var got []string
		for _, e := range events {
			got = append(got, e.Action+" "+e.Reason)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: %v, want %v", step.what, got, step.want)
		}
		told = troubles
	}
}
