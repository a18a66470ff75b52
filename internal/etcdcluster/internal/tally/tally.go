package tally

import (
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/majority"
)

// Digest is the hash of a member's data at a revision. It covers the history since the last
// compaction, so that is part of it.
type Digest struct {
	Revision, Compacted int64
	Hash                uint32
}

// DigestOf returns the digest in a member's answer.
func DigestOf(r *etcdserverpb.HashKVResponse) Digest {
	return Digest{r.GetHashRevision(), r.GetCompactRevision(), r.GetHash()}
}

// SameRange reports whether both hashes are equal if the data is.
func (d Digest) SameRange(other Digest) bool {
	return d.Revision == other.Revision && d.Compacted == other.Compacted
}

// Comparison is what the members' hashes prove. Two members that differ prove nothing about
// either of them: only a majority of the voters can call a member damaged.
type Comparison struct {
	Majority []uint64 // the members with the data that a majority of the voters has; empty: there is none
	Damaged  []uint64 // the members that differ from these
	Differ   bool     // at least two members differ
	Complete bool     // every member that was asked could be compared with all others
}

// Count compares the digests of members, by ID. voters are all voters, whether they answered or not.
func Count(digests map[uint64]Digest, voters []uint64) Comparison {
	c := Comparison{Complete: true}
	ids := slices.Sorted(maps.Keys(digests))
	for _, id := range ids {
		var same, different []uint64
		votes := 0
		for _, other := range ids {
			switch {
			case !digests[other].SameRange(digests[id]):
				c.Complete = false
			case digests[other] != digests[id]:
				different, c.Differ = append(different, other), true
			default:
				same = append(same, other)
				if slices.Contains(voters, other) {
					votes++
				}
			}
		}
		if votes >= majority.Of(len(voters)) {
			c.Majority, c.Damaged = same, different
		}
	}
	return c
}

// HashTimeout is how long a member may take to read all its keys.
const HashTimeout = 2 * time.Minute
