package vip

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

var mutants = mutant.Set{
	"every packet is forwarded": mutant.New("vip/link/syn.go", "synAckRstFin<<16, syn<<16", "0, 0",
		"vip/link", "TestOnlySYNsForTheAddressAreKept"),
	"a holder lists only its own clients": mutant.New("vip/clients.go", "merge(own, l.inherited)", "merge(own)",
		"vip", "TestClientsOutliveTwoHolders"),
	"a note may name any server": mutant.New("vip/clients.go", "p.Address == server.Addr()", "true",
		"vip", "TestOnlyClientsOfTheOwnAddressesAreInherited"),
	"a former holder writes the note": mutant.New("lease/etcdlock/note.go", "{l.modIs(keyTerm, token)}", "{}",
		"lease/etcdlock", "TestOnlyTheHolderWritesTheNote"),
	"a failed take ends the witness": mutant.New("vip/witness.go", " && rec.Reason != fallenSilent", "",
		"vip", "TestAFailedTakeIsRepeated"),
	"each watch has its own timer": mutant.New("vip/witness.go", "if rec.Token != l.last.Token", "if true || rec.Token != l.last.Token",
		"vip", "TestALateSilenceCounts"),
	"a late renewal does not count": mutant.New("vip/witness.go", " || rec.Beat != l.last.Beat || rec.Nonce != l.last.Nonce", "",
		"vip", "TestAFailedTakeIsRepeated"),
	"a slow store is a silent holder": mutant.New("vip/witness.go", "time.Since(began) >= renewEvery/2", "began.IsZero()",
		"vip", "TestAStallOfTheStoreMovesNoLease"),
	"each loss moves the address": mutant.New("vip/onset.go", " || now.Sub(o.last) < onsetEvery", "",
		"vip", "TestLossMovesTheAddressSeldom"),
	"a reset client may return": mutant.New("lb/dataplane/vacate.go", "defer time.AfterFunc(hold, admit)", "admit()",
		"lb/dataplane", "TestAResetClientDoesNotReturn"),
	"a failed move admits all clients": mutant.New("lb/dataplane/vacate.go", "e.ignoring > 0", "false",
		"lb/dataplane", "TestAResetClientDoesNotReturn"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
