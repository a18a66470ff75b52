package tally

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// tallies are the digests of the members 1, 2, …, and what they prove. A letter is a hash; a capital
// one is from another revision, and - is no answer. Members after the voters are learners.
var tallies = []struct {
	hashes            string
	voters            int
	majority, damaged []uint64
	differ            bool
}{
	{"aaa", 3, []uint64{1, 2, 3}, nil, false},
	{"aa-", 3, []uint64{1, 2}, nil, false},
	{"baa", 3, []uint64{2, 3}, []uint64{1}, true},
	{"ab-", 3, nil, nil, true},
	{"abc", 3, nil, nil, true},
	{"aaB", 3, []uint64{1, 2}, nil, false},
	{"aAb", 3, nil, nil, true},
	{"aab--", 5, nil, nil, true},
	{"baaca", 5, []uint64{2, 3, 5}, []uint64{1, 4}, true},
	{"ab-a", 3, nil, nil, true},
	{"ab", 1, []uint64{1}, []uint64{2}, true},
	{"ab", 2, nil, nil, true},
}

func tallyFault(mistake func(digests map[uint64]Digest, voters []uint64) []uint64) string {
	for _, c := range tallies {
		digests := map[uint64]Digest{}
		var voters []uint64
		for i, h := range []byte(c.hashes) {
			if i < c.voters {
				voters = append(voters, uint64(i+1))
			}
			switch {
			case h >= 'a':
				digests[uint64(i+1)] = Digest{Revision: 7, Hash: uint32(h)}
			case h != '-':
				digests[uint64(i+1)] = Digest{Revision: 8, Hash: uint32(strings.ToLower(string(h))[0])}
			}
		}
		got := Count(digests, mistake(digests, voters))
		if !slices.Equal(got.Majority, c.majority) || !slices.Equal(got.Damaged, c.damaged) || got.Differ != c.differ {
			return fmt.Sprintf("%s of %d voters: %+v", c.hashes, c.voters, got)
		}
	}
	return ""
}

func TestOnlyAMajorityCallsAMemberDamaged(t *testing.T) {
	if fault := tallyFault(func(_ map[uint64]Digest, voters []uint64) []uint64 { return voters }); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(map[uint64]Digest, []uint64) []uint64{
		"only those that answer count": func(digests map[uint64]Digest, voters []uint64) []uint64 {
			return slices.DeleteFunc(voters, func(id uint64) bool { return digests[id] == Digest{} })
		},
		"the leader is right": func(_ map[uint64]Digest, voters []uint64) []uint64 { return voters[:1] },
		"any two hashes can be compared": func(digests map[uint64]Digest, voters []uint64) []uint64 {
			for id, d := range digests {
				digests[id] = Digest{Hash: d.Hash}
			}
			return voters
		},
	} {
		if tallyFault(mistake) == "" {
			t.Errorf("no case fails if %s", what)
		}
	}
}
