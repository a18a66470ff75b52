package rotate

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

const (
	gossipTest = "TestOnlyMastersGetTheNewGossipKey"
	backupTest = "TestTheOldRecoveryKeyOpensOnlyOldBackups"
)

var mutants = mutant.Set{
	"the old gossip key stays active":     mutant.New("agent/keys/rotate_gossip.go", "o.Stage != rotation.Issue)", "false)", "agent/keys", gossipTest),
	"the new one is used too early":       mutant.New("agent/keys/rotate_gossip.go", "if o.Stage != rotation.Trust {", "if true {", "agent/keys", gossipTest),
	"it comes without the backups' key":   mutant.New("agent/keys/rotate_gossip.go", "keys.Recovery); err != nil {", "keys.Recovery); false {", "agent/keys", gossipTest),
	"the old gossip key encrypts":         mutant.New("pki/seal.go", "s.gcms[0].Seal(", "s.gcms[len(s.gcms)-1].Seal(", "agent/keys", gossipTest),
	"the old key opens new backups":       mutant.New("backup/job/job.go", "recovery = next", "_ = next", "backup/job", backupTest),
	"the old key returns from etcd":       mutant.New("backup/job/store.go", ", backup.Supersedes(have, key):", ":", "backup/job", backupTest),
	"add-ons keep the old key":            mutant.New("addons/store.go", "if digest == a.Digest {", "if true {", "addons", "TestStore"),
	"the chain gets the gossip key late":  mutant.New("backup/stream/term.go", "r.Files = t.keys.Files", "_ = r", "backup/stream", "TestANewGossipKeyIsInTheChainInTime"),
	"a second lost master keeps its keys": mutant.New("ops/rotate/all.go", "return !slices.Contains(agents, id)", "return false", "ops/rotate", "TestWhenAllKeysAreReplacedAgain"),
	"a key leaves its KMS":                mutant.New("ops/rotate/all.go", "k.begin = beginUnlessKMS", "", "ops/rotate", "TestAKeyInAKMSStaysThere"),
	"any renewal restarts all at once":    mutant.New("agent/keys/renew_ca.go", "ca.vital && now.After(expiry)", "ca.vital", "agent/keys", "TestOnlyAnExpiredCARestartsUnitsAtOnce"),
	"an intermediate CA signs itself":     mutant.New("pki/renew_ca.go", " || !bytes.Equal(old.RawIssuer, old.RawSubject)", "", "pki", "TestRenewAnIntermediateCA"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
