package status

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// BackupSlack is how much longer than twice its interval a backup may take before it is late.
const BackupSlack = 10 * time.Minute

// backups reports problems that would matter when a backup is needed. None of them affects the
// cluster now, so all are warnings.
func (j *judge) backups() {
	b := j.r.Backups
	if b == nil {
		return
	}
	j.backupTroubles(b)
	if b.Made.IsZero() || j.r.Dev {
		return // there is nothing to lose yet, or nothing that matters
	}
	if !b.KeyKept && len(j.r.Masters) > 0 {
		j.add(Warning, CodeBackupKey, "backup",
			"on a machine that is not a master: (umask 077 && ssh root@"+j.r.Masters[0].Address+" hactl backup key > recovery.key)",
			"nobody has saved the recovery key: if the masters are lost, the backups cannot be opened")
	}
	if !slices.ContainsFunc(b.Destinations, func(p BackupDestination) bool { return !p.OwnDisk }) {
		j.add(Warning, CodeBackupOwnDisks, "backup", "name a mounted share or s3://bucket/prefix in etcd.backup.to, then hactl bootstrap on each master",
			"backups are only on the masters' own disks, and would be lost with them")
	}
}

// BackupTroubles returns the reasons for which backups need attention at the time now: they are
// late, fail, cannot be removed, or cannot be restored.
func BackupTroubles(b *Backups, now time.Time) []Reason {
	j := &judge{r: &Report{Time: now}}
	j.backupTroubles(b)
	return j.reasons
}

func (j *judge) backupTroubles(b *Backups) {
	j.backupsFailing(b)
	j.continuousBackup(b)
	for _, master := range slices.Sorted(maps.Keys(b.Uncopied)) {
		if f := b.Uncopied[master]; f != nil {
			j.add(Warning, CodeBackupFailing, "backup/"+master, cmp.Or(f.Hint, j.hint.hactl(master, "backup copy")),
				"%s could not copy the newest backups for %s: %s", master, age(j.r.Time.Sub(f.Since)), f.Error)
		}
	}
	if r := b.TestRestore; r != nil && r.Error != "" {
		j.add(Warning, CodeBackupBroken, "backup", cmp.Or(r.Hint, "without touching the cluster: "+j.hint.anywhere("backup verify --restore")),
			"%s failed its test restore %s ago: %s", cmp.Or(r.Backup, "the newest backup"), age(j.r.Time.Sub(r.At)), r.Error)
	}
}

const (
	// behindAfter is longer than another master needs to take the continuous backup over.
	behindAfter = 30 * time.Second
	// newChainFor is how long a gap in the continuous backup is reported.
	newChainFor = time.Hour
)

func (j *judge) continuousBackup(b *Backups) {
	for _, c := range b.Continuous {
		if unsaved := c.Unsaved.Duration(); !c.Current && unsaved > behindAfter {
			why, hint := "it does not keep up", j.hint.anywhere("events --unit backup")
			switch {
			case c.Failed != nil:
				why, hint = c.Failed.Error, cmp.Or(c.Failed.Hint, hint)
			case c.NoBase:
				why, hint = "it waits for a full backup", j.hint.anywhere("backup save")
			case c.Master == "":
				why, hint = "no master writes it", j.hint.anywhere("logs agent")
			}
			j.add(Warning, CodeBackupBehind, c.URL, hint, "the continuous backup in %s lacks the writes of the last %s: %s", c.URL, age(unsaved), why)
		} else if f := c.Failed; f != nil && j.r.Time.Sub(f.Since) > behindAfter {
			j.add(Warning, CodeBackupBehind, c.URL, cmp.Or(f.Hint, j.hint.anywhere("events --unit backup")),
				"a master has stored no changes in its own %s for %s: %s", c.URL, age(j.r.Time.Sub(f.Since)), f.Error)
		}
		if f := c.Broke; f != nil && j.r.Time.Sub(f.Since).Abs() < newChainFor {
			j.add(Warning, CodeBackupNewChain, c.URL, j.hint.anywhere("backup verify --to latest"),
				"the continuous backup in %s began a new chain %s ago, so some moments before that cannot be restored: %s", c.URL, age(j.r.Time.Sub(f.Since)), f.Error)
		}
	}
}

func (j *judge) backupsFailing(b *Backups) {
	told := false
	fail := func(code, object, what string, f *BackupFailure) {
		if f != nil {
			told = true
			j.add(Warning, code, object, cmp.Or(f.Hint, j.hint.anywhere("backup save")), "%s for %s: %s", what, age(j.r.Time.Sub(f.Since)), f.Error)
		}
	}
	fail(CodeBackupFailing, "backup", "no backup could be made", b.Failed)
	for _, p := range b.Destinations {
		fail(CodeBackupFailing, p.URL, "a backup destination has received no backup", p.Failed)
		fail(CodeBackupUnpruned, p.URL, "old backups could not be removed", p.Unpruned)
	}
	last, limit := b.Made, 2*b.Every.Duration()+BackupSlack
	if last.Before(b.Began) {
		last = b.Began
	}
	// A backup from the future was made while a clock was wrong.
	if late := j.r.Time.Sub(last); !told && !last.IsZero() && late.Abs() > limit {
		text := "the newest backup is from " + b.Made.UTC().Format(time.RFC3339)
		if b.Made.IsZero() {
			text = "there has never been a backup"
		}
		j.add(Warning, CodeBackupLate, "backup", j.hint.anywhere("backup save"), "%s; there should be one every %s", text, age(b.Every.Duration()))
	}
}
