package stream

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// mutant is the product with one rule taken out of its source, and the test that must then fail.
type mutant struct {
	file         string // relative to internal
	right, wrong string
	pkg, test    string
}

var mutants = map[string]mutant{
	"a gap is passed over":               {"backup/chain/chain.go", "if err := c.Gap(); err != nil {", "if err := c.Gap(); false {", "chain", "TestWrongPiecesAreNoticed"},
	"pieces need not continue":           {"backup/chain/chain.go", `digest != "" && piece.digestAt(at) != digest`, "false", "chain", "TestWrongPiecesAreNoticed"},
	"a piece may be anybody's":           {"backup/chain/piece.go", "p.ID != id || ", "", "chain", "TestWrongPiecesAreNoticed"},
	"the base is not compared":           {"backup/chain/chain.go", "if last != nil {", "if false {", "chain", "TestChangesMustContinueTheBase"},
	"keys are those of the disk":         {"backup/chain/chain.go", "maps.Copy(files, order.Files)", "_ = order", "chain", "TestKeysFollowTheData"},
	"only the newest backup has changes": {"backup/chain/prune.go", "i < r.Keep && ", "false && ", "chain", "TestPrune"},
	"a wanted backup has none":           {"backup/chain/prune.go", "&& age <= week", "&& false", "chain", "TestPrune"},
	"an earlier cluster cannot run":      {"backup/chain/prune.go", "return n.Time.After(long)", "return false", "chain", "TestPrune"},
	"an overlap is applied twice":        {"backup/chain/chain.go", "piece.Revisions[at+1-n.First : min", "piece.Revisions[: min", "chain", "TestWrongPiecesAreNoticed"},
	"another history is continued":       {"backup/stream/term.go", "cmp.Or(t.digest, r.Digest()) != r.Digest()", "false", "stream", "TestAnotherHistoryGetsAnotherID"},
	"the queue has no limit":             {"backup/stream/term.go", "if t.queued >= t.cfg.Buffer {", "if false {", "stream", "TestALongOutage"},
	"heartbeats are urgent":              {"backup/stream/term.go", "!t.heartbeats.all(r.Events) ||", "true ||", "stream", "TestHeartbeatsWait"},
	"a failed upload counts as stored":   {"backup/stream/outbox.go", "t.retry = nil, time.Now().Add(t.cfg.Tick)\n", "t.retry = nil, time.Now().Add(t.cfg.Tick)\nt.queue = t.queue[1:]\n", "stream", "TestALongOutage"},
	"events need not fit their keys":     {"etcdcluster/etcdrestore/changes.go", "if !fits {", "if _ = fits; false {", "stream", "TestAdvance"},
	"later rows of a snapshot stay":      {"etcdcluster/etcdrestore/changes.go", "err != nil || at.Main > a.base {", "err != nil {", "stream", "TestAdvance"},
	"old rows stay":                      {"etcdcluster/etcdrestore/changes.go", "if !a.stays(e, at) {", "if false {", "stream", "TestReplayIsNoClient"},
	"the snapshot's old rows stay":       {"etcdcluster/etcdrestore/changes.go", "a.base || !a.stays(e, at) {", "a.base || false && !a.stays(e, at) {", "stream", "TestReplayIsNoClient"},
	"new leases are not granted":         {"etcdcluster/etcdrestore/changes.go", "if v.lease != 0 {", "if false {", "stream", "TestReplayIsNoClient"},
}

// source returns the path and the text of the mutant's file.
func (m mutant) source(t *testing.T) (path, text string) {
	path, err := filepath.Abs(filepath.Join("..", "..", m.file))
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if n := strings.Count(string(data), m.right); n != 1 {
		t.Errorf("%s has %q %d times, want once: %v", m.file, m.right, n, err)
	}
	return path, strings.Replace(string(data), m.right, m.wrong, 1)
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) {
	for _, m := range mutants {
		m.source(t)
	}
}
