package backups

import (
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

// saveDue reports whether a backup is due. A last attempt in the future was made with a wrong
// clock, and is ignored.
func saveDue(s ledger.State, b config.Backup, now time.Time) bool {
	if len(b.To) == 0 {
		return false
	}
	pause := b.Every
	// If one destination has the last backup, the others can wait: each further backup would push an old
	// one out of it.
	nowhere := len(s.Destinations) > 0 && !slices.ContainsFunc(s.Destinations, func(p ledger.Destination) bool { return p.Failed == nil })
	if s.Failed != nil || nowhere {
		pause = min(pause, retryAfter)
	}
	since := now.Sub(s.Tried)
	return since >= pause || since < -pause
}

// testDue reports whether a test restore of the newest backup is due.
func testDue(s ledger.State, b config.Backup, now time.Time) bool {
	every, err := b.TestRestoreEvery()
	if err != nil || every == 0 || s.Last().IsZero() {
		return false
	}
	if s.TestRestore == nil {
		return now.Sub(s.Last()) >= 0
	}
	if s.TestRestore.Error != "" {
		every = min(every, testRetryAfter)
		if s.Last().After(s.TestRestore.At) {
			every = min(every, retryAfter) // there is a new one to try
		}
	}
	since := now.Sub(s.TestRestore.Ended())
	return since >= every || since < -every
}

// earlyTestNeeded reports whether the newest backup has to be test-restored early, because a spare
// may only replace a lost master after that. A failed one is tried again later.
func earlyTestNeeded(s ledger.State, b config.Backup, now time.Time, lost []string) bool {
	failed := s.TestRestore != nil && s.TestRestore.Error != "" && now.Sub(s.TestRestore.Ended()).Abs() < retryAfter
	if newest := s.Newest().Newest; newest == "" || newest == s.Proven || failed {
		return false
	}
	return slices.ContainsFunc(lost, func(name string) bool {
		made, available := Proven(s, name)
		return !available || !Fresh(made, b.Every, now)
	})
}

// Proven returns when the last successfully test-restored backup was made, and whether it is
// available without the master called lost. A destination that does not work now may be a share on that
// master.
func Proven(s ledger.State, lost string) (made time.Time, available bool) {
	e, ok := backup.ParseName(s.Proven, 0)
	return e.Made, ok && slices.ContainsFunc(s.Destinations, func(p ledger.Destination) bool {
		if p.OwnDisk { // every master's directory only has that master's backups
			return p.Master != lost && p.Newest == s.Proven
		}
		return p.Failed == nil && !p.Made.Before(e.Made)
	})
}

// Fresh reports whether a backup is younger than twice the time between two backups.
func Fresh(made time.Time, every time.Duration, now time.Time) bool {
	return now.Sub(made).Abs() <= 2*every+status.BackupSlack
}
