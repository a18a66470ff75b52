package stream

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"a gap is passed over":               mutant.New("backup/chain/chain.go", "if err := c.Gap(); err != nil {", "if err := c.Gap(); false {", "backup/chain", "TestWrongPiecesAreNoticed"),
	"pieces need not continue":           mutant.New("backup/chain/chain.go", `digest != "" && piece.digestAt(at) != digest`, "false", "backup/chain", "TestWrongPiecesAreNoticed"),
	"a piece may be anybody's":           mutant.New("backup/chain/piece.go", "p.ID != id || ", "", "backup/chain", "TestWrongPiecesAreNoticed"),
	"the base is not compared":           mutant.New("backup/chain/chain.go", "if last != nil {", "if false {", "backup/chain", "TestChangesMustContinueTheBase"),
	"keys are those of the disk":         mutant.New("backup/chain/chain.go", "maps.Copy(files, order.Files)", "_ = order", "backup/chain", "TestKeysFollowTheData"),
	"only the newest backup has changes": mutant.New("backup/chain/prune.go", "i < r.Keep && ", "false && ", "backup/chain", "TestPrune"),
	"a wanted backup has none":           mutant.New("backup/chain/prune.go", "&& age <= week", "&& false", "backup/chain", "TestPrune"),
	"an earlier cluster cannot run":      mutant.New("backup/chain/prune.go", "return n.Time.After(long)", "return false", "backup/chain", "TestPrune"),
	"an overlap is applied twice":        mutant.New("backup/chain/chain.go", "piece.Revisions[at+1-n.First : min", "piece.Revisions[: min", "backup/chain", "TestWrongPiecesAreNoticed"),
	"another history is continued":       mutant.New("backup/stream/term.go", "cmp.Or(t.digest, r.Digest()) != r.Digest()", "false", "backup/stream", "TestAnotherHistoryGetsAnotherID"),
	"the queue has no limit":             mutant.New("backup/stream/term.go", "if t.full() {", "if false {", "backup/stream", "TestALongOutage"),
	"a backlog is watched":               mutant.New("backup/stream/catchup.go", "case t.latest-t.read <= maxWatchLag:", "case true:", "backup/stream", "TestABacklogIsNotWatched"),
	"a backlog is read at once":          mutant.New("backup/stream/catchup.go", "t.spent >= share && t.owed <= 0", "false", "backup/stream", "TestThePaceOfABacklog"),
	"a slow page is not made up for":     mutant.New("backup/stream/catchup.go", "max(t.spent-share, 0)", "0", "backup/stream", "TestThePaceOfABacklog"),
	"each write is worth a page":         mutant.New("backup/stream/catchup.go", "min(t.owed, 0) + 2*written", "2 * written", "backup/stream", "TestThePaceOfABacklog"),
	"a busy cluster outruns the writer":  mutant.New("backup/stream/catchup.go", " && t.owed <= 0", "", "backup/stream", "TestThePaceOfABacklog"),
	"ticks follow without a pause":       mutant.New("backup/stream/term.go", "ticks.Reset(t.cfg.Tick)", "", "backup/stream", "TestSlowTicksLeaveTimeForChanges"),
	"heartbeats are urgent":              mutant.New("backup/stream/term.go", "!t.heartbeats.all(r.Events) ||", "true ||", "backup/stream", "TestHeartbeatsWait"),
	"a write waits like a heartbeat":     mutant.New("backup/stream/term.go", "t.urgent != 0 || time.Since(t.opened)", "time.Since(t.opened)", "backup/stream", "TestAWriteLeavesWithinTheGoal"),
	"a tick uses up the goal":            mutant.New("backup/stream/writer.go", "cmp.Or(cfg.Tick, time.Second)", "cmp.Or(cfg.Tick, Goal)", "backup/stream", "TestAWriteLeavesWithinTheGoal"),
	"a failed upload counts as stored":   mutant.New("backup/stream/outbox.go", "t.retry = nil, time.Now().Add(t.cfg.Tick)\n", "t.retry = nil, time.Now().Add(t.cfg.Tick)\nt.queue = t.queue[1:]\n", "backup/stream", "TestALongOutage"),
	"events need not fit their keys":     mutant.New("etcdcluster/etcdrestore/changes.go", "if !fits {", "if _ = fits; false {", "backup/stream", "TestAdvance"),
	"later rows of a snapshot stay":      mutant.New("etcdcluster/etcdrestore/changes.go", "err != nil || at.Main > a.base {", "err != nil {", "backup/stream", "TestAdvance"),
	"old rows stay":                      mutant.New("etcdcluster/etcdrestore/changes.go", "if !a.stays(e, at) {", "if false {", "backup/stream", "TestReplayIsNoClient"),
	"the snapshot's old rows stay":       mutant.New("etcdcluster/etcdrestore/changes.go", "a.base || !a.stays(e, at) {", "a.base || false && !a.stays(e, at) {", "backup/stream", "TestReplayIsNoClient"),
	"new leases are not granted":         mutant.New("etcdcluster/etcdrestore/changes.go", "if v.lease != 0 {", "if false {", "backup/stream", "TestReplayIsNoClient"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
