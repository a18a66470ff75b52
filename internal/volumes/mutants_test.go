package volumes

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a reserved volume expires":      mutant.New("volumes/volume.go", ` || ref.UID == ""`, "", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a half-deleted volume is kept":  mutant.New("agent/storage/plan.go", "case !v.Held() &&", "case false &&", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a short disk gives up all":      mutant.New("volumes/node/disk.go", "d.spare+freed[d.device]", "d.spare", "volumes/node", "TestAShortDiskGivesUpTheOldest"),
	"an add-on overtakes undelete":   mutant.New("ops/undelete/write.go", "if s.guards(step) {", "if false {", "ops/undelete", "TestAKeptVolumeComesBack"),
	"a mapped page stays dirty":      mutant.New("volumes/mirror/sys_linux.go", "unix.SYNC_FILE_RANGE_WRITE_AND_WAIT", "0", "volumes/mirror", "TestAWriteThroughAMemoryMapIsSeen"),
	"a pause is trusted":             mutant.New("volumes/mirror/pass.go", "err = c.checkUnchanged(dir, info)", "", "volumes/mirror", "TestAWriterThatIsNotPausedIsNoticed"),
	"an empty copy counts":           mutant.New("volumes/node/save.go", "last.HasFiles()", "last.HasFiles() && false", "volumes/node", "TestAnEmptyOrFailedCopyDisplacesNothing"),
	"a partial copy counts":          mutant.New("volumes/restic/snapshots.go", "s.complete() && ", "", "volumes/node", "TestAnEmptyOrFailedCopyDisplacesNothing"),
	"a failed restore is mounted":    mutant.New("volumes/node/restore.go", "mirror.SyncDisk(repo.Dir)); err != nil", "nil); false", "volumes/node", "TestADamagedCopyIsFoundAndNeverMounted"),
	"a cut-off node goes on":         mutant.New("volumes/node/schedule.go", "time.Since(a.confirmed) < unconfirmedFor", "true", "volumes/node", "TestANodeOnlyCopiesWhatIsItsOwn"),
	"a volume leaves a live node":    mutant.New("agent/storage/move.go", ", leaves && nodes[v.Node()].Alive()", "", "agent/storage", "TestANodeThatReturnsKeepsItsVolumes"),
	"a restore ends a kept volume":   mutant.New("agent/storage/plan.go", "w.now.Sub(w.restored)", "w.KeepDeleted", "agent/storage", "TestWhenAVolumeIsLeftToTheProvisioner"),
	"a journal is trusted":           mutant.New("agent/storage/move.go", "if off {", "if off && false {", "agent/storage", "TestANodeThatReturnsKeepsItsVolumes"),
	"volumes move one by one":        mutant.New("agent/storage/move.go", "if waits[node]", "if false", "agent/storage", "TestANodesVolumesMoveTogether"),
	"a pod keeps a dead directory":   mutant.New("agent/storage/move.go", "answer.At", "time.Time{}", "agent/storage", "TestNoPodKeepsTheFormerDirectory"),
	"an alias is not probed":         mutant.New("agent/storage/store.go", "s3 = job.Options(&there, c.Layout).S3", "if host != `` { return nil }", "agent/storage", "TestNoNodeGetsKeysToTheControlPlanesBackups"),
	"a mirror costs a kept volume":   mutant.New("volumes/node/room.go", "d.spare = max(d.spare, 0)", "", "volumes/node", "TestMirrorsGoBeforeKeptVolumes"),
	"late room is not awaited":       mutant.New("volumes/node/room.go", "d.spare > last.spare", "false", "volumes/node", "TestMirrorsGoBeforeKeptVolumes"),
	"a task fills the disk":          mutant.New("volumes/node/room.go", "short && hasMirror &&", "false &&", "volumes/node", "TestAShortDiskEndsATask"),
	"a set is named by its round":    mutant.New("volumes/barrier/barrier.go", "fmt.Append(nil, nonces)", "[]byte(b.round.ID)", "volumes/barrier", "TestASetIsOfOneInstant"),
	"a ready node counts as paused":  mutant.New("volumes/barrier/barrier.go", "b.await(ctx, paused, deadline)", "b.await(ctx, ready, deadline)", "volumes/barrier", "TestASetIsOfOneInstant"),
	"a thawed node sees the others":  mutant.New("volumes/barrier/barrier.go", "if hasEnded(ctx) {", "if false {", "volumes/barrier", "TestASetIsOfOneInstant"),
	"a changed volume is in the set": mutant.New("volumes/node/capture.go", "alone || c.keptStill(ctx)", "true", "volumes/node", "TestAVolumeThatIsNotPausedMustKeepStill"),
	"a pause is tried in vain":       mutant.New("volumes/node/capture.go", "case needed > limit:", "case false:", "volumes/node", "TestNoPodIsPausedInVain"),
	"a restore ignores its set":      mutant.New("volumes/node/restore.go", `if j.RestoreSet != "" {`, "if false {", "volumes/node", "TestTheLastSetOutlastsRetention"),
	"retention breaks the last set":  mutant.New("volumes/restic/sets.go", "if whole || i < recentSets {", "if i < recentSets {", "volumes/node", "TestTheLastSetOutlastsRetention"),
	"a set is chosen without a list": mutant.New("ops/volume/sets.go", "unlisted[namespace] && o.Copies != Latest", "false", "ops/volume", "TestWhichCopiesARestoreTakes"),
	"a stale set is taken unasked":   mutant.New("ops/volume/sets.go", "|| isRecent(last)", "|| true", "ops/volume", "TestWhichCopiesARestoreTakes"),
	"a status goes back alone":       mutant.New("ops/volume/owners.go", "len(mine) != len(o.Claims) || ", "", "ops/volume", "TestAnOwnerGoesBackWithItsSet"),
	"a status fits any claims":       mutant.New("volumes/owner.go", " && slices.Equal(s.Claims, o.Claims)", "", "ops/volume", "TestAnOwnerGoesBackWithItsSet"),
	"a refused status is passed":     mutant.New("ops/volume/owners.go", `failure != "" && o.Copies != Latest`, "false", "ops/volume", "TestAnOwnerGoesBackWithItsSet"),
	"a list moves a volume":          mutant.New("agent/storage/move.go", "Listings[v.Name].ID == r.ID:", "Listings[v.Name].ID == r.ID:\nready[v.Node()] = append(ready[v.Node()], moved(v, host))", "agent/storage", "TestAListMovesNothing"),
	"an outdated directory counts":   mutant.New("volumes/node/repository.go", "j.checkCurrent(last)", "nil", "volumes/node", "TestAnOutdatedDirectoryDisplacesNothing"),
	"an emptied volume is present":   mutant.New("volumes/node/restore.go", "hasFiles(j.Path)", "true", "volumes/node", "TestAnEmptiedVolumeIsRestored"),
	"an unreadable copy is skipped":  mutant.New("volumes/restic/restic.go", "skipped.Match(said)", "false", "volumes/node", "TestAnUnreadableCopyIsNotPassedOver"),
	"a former key is overlooked":     mutant.New("volumes/node/repository.go", "len(j.Passwords) > 1", "last.ID == ``", "volumes/node", "TestAnOutdatedDirectoryIsFoundUnderAnyKey"),
	"the only copy ages out":         mutant.New("volumes/node/maintain.go", " && j.state.Error == \"\"", "", "volumes/node", "TestTheLastCopyIsTestedWhileNewOnesFail"),
	"no earlier copy is restored":    mutant.New("volumes/restic/snapshots.go", "!s.Time.After(at)", "true", "volumes/node", "TestAWipedVolumeGoesBack"),
	"nodes get wide keys":            mutant.New("agent/storage/store.go", "else if opens", "else if opens && false", "agent/storage", "TestNoNodeGetsKeysToTheControlPlanesBackups"),
	"a new hole is skipped":          mutant.New("volumes/mirror/content.go", "nextData(at, from, to)", "nextData(at, from)", "volumes/mirror", "TestHolesAreNotRead"),
	"one call clones a file":         mutant.New("volumes/mirror/content.go", "if at+length > size {", "if true {", "volumes/mirror", "TestAWriterGetsItsTurnWhileAFileIsCloned"),
	"a busy file is not foreseen":    mutant.New("volumes/mirror/forecast.go", "known.cost, ", "", "volumes/mirror", "TestTheEstimateCountsWhatIsStillBeingWritten"),
	"a cancelled pass goes on":       mutant.New("volumes/mirror/content.go", "ctx.Err() == nil; at = nextData(at, ", "true; at = nextData(at, ", "volumes/mirror", "TestAHangingDiskHoldsUpNoCaller"),
	"a check reads no data":          mutant.New("volumes/restic/snapshots.go", `, fmt.Sprintf("--read-data-subset=%d/%d", turn%Parts+1, Parts)`, "", "volumes/node", "TestADamagedCopyIsFoundAndNeverMounted"),
	"a damaged part is passed":       mutant.New("volumes/node/maintain.go", "err == nil {\n\t\tj.state.Upkeep", "true {\n\t\tj.state.Upkeep", "volumes/node", "TestTheCheckReadsEachPartInTurnAndRepeatsOnlyWhatFailed"),
	"a partition is a share":         mutant.New("volumes/node/share.go", "isPartition(mountOf(j.URL))", "false", "volumes/node", "TestAShareThatIsNotMountedIsRefusedOnAnyPartition"),
	"copies vanish silently":         mutant.New("volumes/node/maintain.go", "j.checkEmptied(), ", "", "volumes/node", "TestVanishedCopiesAreReportedWhileNewOnesGoOn"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
