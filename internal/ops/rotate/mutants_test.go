package rotate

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

const (
	gossipTest = "TestOnlyMastersGetTheNewGossipKey"
	backupTest = "TestTheOldRecoveryKeyOpensOnlyOldBackups"
)

var mutants = map[string]mutant{
	"the old gossip key stays active":     {"agent/keys/rotate_gossip.go", "o.Stage != rotation.Issue)", "false)", "agent/keys", gossipTest},
	"the new one is used too early":       {"agent/keys/rotate_gossip.go", "if o.Stage != rotation.Trust {", "if true {", "agent/keys", gossipTest},
	"it comes without the backups' key":   {"agent/keys/rotate_gossip.go", "keys.Recovery); err != nil {", "keys.Recovery); false {", "agent/keys", gossipTest},
	"the old gossip key encrypts":         {"pki/seal.go", "s.gcms[0].Seal(", "s.gcms[len(s.gcms)-1].Seal(", "agent/keys", gossipTest},
	"the old key opens new backups":       {"backup/job/job.go", "recovery = next", "_ = next", "backup/job", backupTest},
	"the old key returns from etcd":       {"backup/job/store.go", ", backup.Supersedes(have, key):", ":", "backup/job", backupTest},
	"add-ons keep the old key":            {"addons/store.go", "if digest == a.Digest {", "if true {", "addons", "TestStore"},
	"the chain gets the gossip key late":  {"backup/stream/term.go", "r.Files = t.keys.Files", "_ = r", "backup/stream", "TestANewGossipKeyIsInTheChainInTime"},
	"a second lost master keeps its keys": {"ops/rotate/all.go", "return !slices.Contains(agents, id)", "return false", "ops/rotate", "TestWhenAllKeysAreReplacedAgain"},
	"a key leaves its KMS":                {"ops/rotate/all.go", "k.begin = beginUnlessKMS", "", "ops/rotate", "TestAKeyInAKMSStaysThere"},
	"any renewal restarts all at once":    {"agent/keys/renew_ca.go", "ca.vital && now.After(expiry)", "ca.vital", "agent/keys", "TestOnlyAnExpiredCARestartsUnitsAtOnce"},
	"an intermediate CA signs itself":     {"pki/renew_ca.go", " || !bytes.Equal(old.RawIssuer, old.RawSubject)", "", "pki", "TestRenewAnIntermediateCA"},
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
