package etcdcluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// compareTries is how often members are asked for hashes that can be compared. A try fails if a
	// compaction comes in between.
	compareTries = 5
	// hashTimeout is how long a member may take to read all its keys.
	hashTimeout = 2 * time.Minute
)

// digest is the hash of a member's data at a revision. It covers the history since the last
// compaction, so that is part of it.
type digest struct {
	revision, compacted int64
	hash                uint32
}

func digestOf(r *etcdserverpb.HashKVResponse) digest {
	return digest{r.GetHashRevision(), r.GetCompactRevision(), r.GetHash()}
}

// sameRange reports whether both hashes are equal if the data is.
func (d digest) sameRange(other digest) bool {
	return d.revision == other.revision && d.compacted == other.compacted
}

// comparison is what the members' hashes prove. Two members that differ prove nothing about
// either of them: only a majority of the voters can call a member damaged.
type comparison struct {
	majority []uint64 // the members with the data that a majority of the voters has; empty: there is none
	damaged  []uint64 // the members that differ from these
	differ   bool     // at least two members differ
	complete bool     // every member that was asked could be compared with all others
}

// tally compares the digests of members, by ID. voters are all voters, whether they answered or not.
func tally(digests map[uint64]digest, voters []uint64) comparison {
	c := comparison{complete: true}
	ids := slices.Sorted(maps.Keys(digests))
	for _, id := range ids {
		var same, different []uint64
		votes := 0
		for _, other := range ids {
			switch {
			case !digests[other].sameRange(digests[id]):
				c.complete = false
			case digests[other] != digests[id]:
				different, c.differ = append(different, other), true
			default:
				if same = append(same, other); slices.Contains(voters, other) {
					votes++
				}
			}
		}
		if votes >= majority.Of(len(voters)) {
			c.majority, c.damaged = same, different
		}
	}
	return c
}

// compare compares the data of the voters in ms that answer. Each of them reads every key, which
// delays its writes by about a second per gigabyte. It needs no quorum.
func (a *Admin) compare(ctx context.Context, ms []MemberStatus) comparison {
	var voters []uint64
	var asked []MemberStatus
	for _, m := range ms {
		if m.ID == 0 || m.Unlisted || m.Role == Learner {
			continue
		}
		if voters = append(voters, m.ID); m.Reachable {
			asked = append(asked, m)
		}
	}
	if len(asked) == 1 { // there is nothing to compare it with
		return tally(map[uint64]digest{asked[0].ID: {}}, voters)
	}
	for try := 1; ; try++ {
		digests := a.digests(ctx, asked)
		c := tally(digests, voters)
		if c.complete = c.complete && len(digests) == len(asked); c.complete || try == compareTries {
			return c
		}
		if !sleep.For(ctx, retryPause) {
			return c
		}
	}
}

// digests returns the digests of those members that answer, at one revision.
func (a *Admin) digests(ctx context.Context, ms []MemberStatus) map[uint64]digest {
	now := askEach(ctx, a, ms, adminTimeout, func(ctx context.Context, c etcdserverpb.MaintenanceClient) (*etcdserverpb.StatusResponse, error) {
		return c.Status(ctx, &etcdserverpb.StatusRequest{})
	})
	at := commonRevision(ms, now)
	ms = slices.DeleteFunc(slices.Clone(ms), func(m MemberStatus) bool { return now[m.ID] == nil })
	return askEach(ctx, a, ms, hashTimeout, func(ctx context.Context, c etcdserverpb.MaintenanceClient) (digest, error) {
		r, err := c.HashKV(ctx, &etcdserverpb.HashKVRequest{Revision: at})
		return digestOf(r), err
	})
}

// commonRevision returns the latest revision that all members have, except those that are far behind.
// It returns 0, the current one, if all have stayed at one revision since before. That may be the
// revision of a compaction, for which etcd would answer with the hash that it stored then.
func commonRevision(before []MemberStatus, now map[uint64]*etcdserverpb.StatusResponse) int64 {
	var applied uint64
	for _, st := range now {
		applied = max(applied, st.GetRaftAppliedIndex())
	}
	at, idle := int64(0), true
	for _, m := range before {
		st := now[m.ID]
		if st == nil || st.GetRaftAppliedIndex()+caughtUpWithin < applied {
			continue
		}
		revision := st.GetHeader().GetRevision()
		idle = idle && revision == m.Revision && (at == 0 || at == revision)
		if at == 0 || revision < at {
			at = revision
		}
	}
	if idle {
		return 0
	}
	return at
}

// askEach asks all members at the same time, and returns the answers by member ID.
func askEach[T any](ctx context.Context, a *Admin, ms []MemberStatus, limit time.Duration,
	ask func(context.Context, etcdserverpb.MaintenanceClient) (T, error),
) map[uint64]T {
	answers := map[uint64]T{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, m := range ms {
		wg.Go(func() {
			var got T
			err := a.callFor(ctx, limit, m, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
				got, err = ask(ctx, etcdserverpb.NewMaintenanceClient(conn))
				return err
			})
			if err != nil {
				a.cfg.Logger.Debug("a member cannot be compared", "member", nameOf(m), "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[m.ID] = got
		})
	}
	wg.Wait()
	return answers
}

// Agree reports whether a majority of the voters has the same data, and the member with this ID is
// not among them. Only then may its data be called wrong. It makes each member read every key.
func (a *Admin) Agree(ctx context.Context, ms []MemberStatus, id string) bool {
	c := a.compare(ctx, ms)
	return len(c.majority) > 0 && !slices.ContainsFunc(c.majority, func(same uint64) bool { return idString(same) == id })
}

// Differ reports whether the data of two members at endpoints differs. It needs no quorum, and makes
// each of them read every key.
func Differ(ctx context.Context, endpoints []string, tlsConfig *tls.Config) bool {
	ms := slices.DeleteFunc(Observe(ctx, endpoints, tlsConfig), func(m MemberStatus) bool { return !slices.Contains(endpoints, m.Endpoint) })
	return NewAdmin(AdminConfig{TLS: tlsConfig}).compare(ctx, ms).differ
}

// checkSource returns a *RefusedError unless all members from which cfg's machine may get its data
// have the same. It gets them from whichever member leads then.
func (a *Admin) checkSource(ctx context.Context, ms []MemberStatus, cfg Config) error {
	c := a.compare(ctx, ms)
	refused := func(safe, format string, args ...any) error {
		return &RefusedError{Step: Step{Kind: "replace", Peer: Peer{cfg.Name, cfg.PeerURL}}, Why: fmt.Sprintf(format, args...), Safe: safe}
	}
	var damaged []string
	for _, m := range WithoutUnlisted(ms) {
		accused := slices.Contains(m.Alarms, Corrupt) && !slices.Contains(c.majority, m.ID)
		if (accused || slices.Contains(c.damaged, m.ID)) && !slices.Contains(m.PeerURLs, cfg.PeerURL) {
			damaged = append(damaged, nameOf(m))
		}
	}
	switch {
	case len(damaged) > 0 && len(c.majority) > 0:
		return refused(repairFirst(damaged[0]), "the data of %s is damaged; a new member might copy it", strings.Join(damaged, " and "))
	case c.differ || len(damaged) > 0:
		return refused(fmt.Sprintf("start %s again if it has its data, so that a majority can tell; otherwise see docs/etcd.md, Damaged data", cfg.Name),
			"the other members' data differs, and no majority can tell which is damaged; a new member might copy it")
	case !c.complete && hasData(cfg.DataDir):
		return refused("run the same command again; hactl etcd member list shows who is behind", "the other members' data could not be compared")
	}
	return nil
}

// repairFirst says how to get rid of a damaged member. With two of them, neither can be replaced first.
func repairFirst(name string) string {
	return fmt.Sprintf("hactl etcd member replace %[1]s, on that machine, first; if that is refused too: hactl etcd member remove %[1]s", name)
}
