package etcdadmin

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/tally"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// compareTries is how often members are asked for hashes that can be compared. A try fails if a
// compaction comes in between.
const compareTries = 5

// compare compares the data of the voters in ms that answer. Each of them reads every key, which
// delays its writes by about a second per gigabyte. It needs no quorum.
func (a *Admin) compare(ctx context.Context, ms []MemberStatus) tally.Comparison {
	var voters []uint64
	var asked []MemberStatus
	for _, m := range ms {
		if m.ID == 0 || m.Unlisted || m.Role == Learner {
			continue
		}
		voters = append(voters, m.ID)
		if m.Reachable {
			asked = append(asked, m)
		}
	}
	if len(asked) == 1 { // there is nothing to compare it with
		return tally.Count(map[uint64]tally.Digest{asked[0].ID: {}}, voters)
	}
	for try := 1; ; try++ {
		digests := a.digests(ctx, asked)
		c := tally.Count(digests, voters)
		c.Complete = c.Complete && len(digests) == len(asked)
		if c.Complete || try == compareTries {
			return c
		}
		if !sleep.For(ctx, retryPause) {
			return c
		}
	}
}

// digests returns the digests of those members that answer, at one revision.
func (a *Admin) digests(ctx context.Context, ms []MemberStatus) map[uint64]tally.Digest {
	now := askEach(ctx, a, ms, adminTimeout, func(ctx context.Context, c etcdserverpb.MaintenanceClient) (*etcdserverpb.StatusResponse, error) {
		return c.Status(ctx, &etcdserverpb.StatusRequest{})
	})
	at := commonRevision(ms, now)
	ms = slices.DeleteFunc(slices.Clone(ms), func(m MemberStatus) bool { return now[m.ID] == nil })
	return askEach(ctx, a, ms, tally.HashTimeout, func(ctx context.Context, c etcdserverpb.MaintenanceClient) (tally.Digest, error) {
		r, err := c.HashKV(ctx, &etcdserverpb.HashKVRequest{Revision: at})
		return tally.DigestOf(r), err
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
		if st == nil || st.GetRaftAppliedIndex()+maxLearnerLag < applied {
			continue
		}
		revision := st.GetHeader().GetRevision()
		agrees := at == 0 || at == revision
		idle = idle && revision == m.Revision && agrees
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
	return len(c.Majority) > 0 && !slices.ContainsFunc(c.Majority, func(same uint64) bool { return wire.ID(same) == id })
}

// Differ reports whether the data of two members at endpoints differs. It needs no quorum, and makes
// each of them read every key.
func Differ(ctx context.Context, endpoints []string, tlsConfig *tls.Config) bool {
	ms := slices.DeleteFunc(Observe(ctx, endpoints, tlsConfig), func(m MemberStatus) bool { return !slices.Contains(endpoints, m.Endpoint) })
	return New(Config{TLS: tlsConfig}).compare(ctx, ms).Differ
}

// checkSource returns a *RefusedError unless all members from which cfg's machine may get its data
// have the same. It gets it from whichever member leads then.
func (a *Admin) checkSource(ctx context.Context, ms []MemberStatus, cfg etcdconf.Config) error {
	c := a.compare(ctx, ms)
	s := Step{Kind: "replace", Peer: cfg.Peer()}
	var damaged []string
	for _, m := range WithoutUnlisted(ms) {
		accused := m.isCorrupt() && !slices.Contains(c.Majority, m.ID)
		if suspect := accused || slices.Contains(c.Damaged, m.ID); suspect && !slices.Contains(m.PeerURLs, cfg.PeerURL) {
			damaged = append(damaged, nameOf(m))
		}
	}
	switch {
	case len(damaged) > 0 && len(c.Majority) > 0:
		return s.refuse(repairFirst(damaged[0]), "the data of %s is damaged; a new member might copy it", strings.Join(damaged, " and "))
	case c.Differ || len(damaged) > 0:
		return s.refuse(fmt.Sprintf("start %s again if it has its data, so that a majority can tell; otherwise see docs/self-healing.md, Damaged data", cfg.Name),
			"the other members' data differs, and no majority can tell which is damaged; a new member might copy it")
	case !c.Complete && etcddata.HasData(cfg.DataDir):
		return s.refuse("run the same command again; hactl etcd member list shows who is behind", "the other members' data could not be compared")
	}
	return nil
}

// repairFirst says how to get rid of a damaged member. With two of them, neither can be replaced first.
func repairFirst(name string) string {
	return fmt.Sprintf("hactl etcd member replace %[1]s, on that machine, first; if that is refused too: hactl etcd member remove %[1]s", name)
}
