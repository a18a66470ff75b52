package volumes

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a reserved volume expires":     mutant.New("volumes/volume.go", ` || ref.UID == ""`, "", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a half-deleted volume is kept": mutant.New("agent/storage/plan.go", "case !v.Held() &&", "case false &&", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a short disk gives up all":     mutant.New("volumes/node/disk.go", "d.spare+freed[d.device]", "d.spare", "volumes/node", "TestAShortDiskGivesUpTheOldest"),
	"an add-on overtakes undelete":  mutant.New("ops/undelete/write.go", "if s.guards(step) {", "if false {", "ops/undelete", "TestAKeptVolumeComesBack"),
	"a mapped page stays dirty":     mutant.New("volumes/mirror/sys_linux.go", "unix.SYNC_FILE_RANGE_WRITE_AND_WAIT", "0", "volumes/mirror", "TestAWriteThroughAMemoryMapIsSeen"),
	"a pause is trusted":            mutant.New("volumes/mirror/pass.go", "err = c.checkUnchanged(dir, info)", "", "volumes/mirror", "TestAWriterThatIsNotPausedIsNoticed"),
	"a new hole is skipped":         mutant.New("volumes/mirror/content.go", "nextData(at, from, to)", "nextData(at, from)", "volumes/mirror", "TestHolesAreNotRead"),
	"one call clones a file":        mutant.New("volumes/mirror/content.go", "if at+length > size {", "if true {", "volumes/mirror", "TestAWriterGetsItsTurnWhileAFileIsCloned"),
	"a busy file is not foreseen":   mutant.New("volumes/mirror/forecast.go", "known.cost, ", "", "volumes/mirror", "TestTheEstimateCountsWhatIsStillBeingWritten"),
	"a cancelled pass goes on":      mutant.New("volumes/mirror/content.go", "ctx.Err() == nil; at = nextData(at, ", "true; at = nextData(at, ", "volumes/mirror", "TestAHangingDiskHoldsUpNoCaller"),
	"an empty copy counts":          mutant.New("volumes/node/save.go", "last.HasFiles()", "last.HasFiles() && false", "volumes/node", "TestAnEmptyOrFailedCopyDisplacesNothing"),
	"a partial copy counts":         mutant.New("volumes/restic/snapshots.go", "s.complete() && ", "", "volumes/node", "TestAnEmptyOrFailedCopyDisplacesNothing"),
	"a failed restore is mounted":   mutant.New("volumes/node/restore.go", "mirror.SyncDisk(repo.Dir)); err != nil", "nil); false", "volumes/node", "TestADamagedCopyIsFoundAndNeverMounted"),
	"a cut-off node goes on":        mutant.New("volumes/node/node.go", "time.Since(a.confirmed) < unconfirmedFor", "true", "volumes/node", "TestANodeOnlyCopiesWhatIsItsOwn"),
	"a volume leaves a live node":   mutant.New("agent/storage/move.go", ", leaves && nodes[v.Node()].Alive()", "", "agent/storage", "TestANodeThatReturnsKeepsItsVolumes"),
	"a restore ends a kept volume":  mutant.New("agent/storage/plan.go", "w.now.Sub(w.restored)", "w.KeepDeleted", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a journal is trusted":          mutant.New("agent/storage/move.go", "if off {", "if off && false {", "agent/storage", "TestANodeThatReturnsKeepsItsVolumes"),
	"volumes move one by one":       mutant.New("agent/storage/move.go", "if waits[node]", "if false", "agent/storage", "TestANodesVolumesMoveTogether"),
	"a pod keeps a dead directory":  mutant.New("agent/storage/move.go", "answer.At", "time.Time{}", "agent/storage", "TestNoPodKeepsTheFormerDirectory"),
	"an alias is not probed":        mutant.New("agent/storage/store.go", "s3 = job.Options(&there, c.Layout).S3", "if host != `` { return nil }", "agent/storage", "TestNoNodeGetsKeysToTheControlPlanesBackups"),
	"a job costs a kept volume":     mutant.New("volumes/node/node.go", "!next.GivenUpAt.Equal(a.report.GivenUpAt)", "false", "volumes/node", "TestMirrorsGoBeforeKeptVolumes"),
	"an outdated directory counts":  mutant.New("volumes/node/repository.go", "j.checkCurrent(last)", "nil", "volumes/node", "TestAnOutdatedDirectoryDisplacesNothing"),
	"an emptied volume is present":  mutant.New("volumes/node/restore.go", "hasFiles(j.Path)", "true", "volumes/node", "TestAnEmptiedVolumeIsRestored"),
	"an unreadable copy is skipped": mutant.New("volumes/restic/restic.go", "skipped.Match(said)", "false", "volumes/node", "TestAnUnreadableCopyIsNotPassedOver"),
	"a former key is overlooked":    mutant.New("volumes/node/repository.go", "len(j.Passwords) > 1", "last.ID == ``", "volumes/node", "TestAnOutdatedDirectoryIsFoundUnderAnyKey"),
	"the only copy ages out":        mutant.New("volumes/node/maintain.go", " && j.state.Error == \"\"", "", "volumes/node", "TestTheLastCopyIsTestedWhileNewOnesFail"),
	"no earlier copy is restored":   mutant.New("volumes/restic/snapshots.go", "!s.Time.After(at)", "true", "volumes/node", "TestAWipedVolumeGoesBack"),
	"nodes get wide keys":           mutant.New("agent/storage/store.go", "else if opens", "else if opens && false", "agent/storage", "TestNoNodeGetsKeysToTheControlPlanesBackups"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
