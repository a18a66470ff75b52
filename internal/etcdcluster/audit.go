package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/tally"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// A member compares its own data with the other voters', and stops if a majority has other data.
// etcd's checks for this are off: the one at the start fails if any peer differs, and makes members
// that start together wait 14 s for each other; the periodic one takes the leader's data for right.
// Its check of the compactions' hashes is on, because that one counts votes.

const (
	// auditEvery is how often a member checks whether a comparison is due, and so how long a
	// compaction may take to store its hash.
	auditEvery = 10 * time.Minute
	// auditsPerDay is after how many of these checks it compares in any case. That is rare, because
	// it reads every key, and delays writes meanwhile.
	auditsPerDay = int(24 * time.Hour / auditEvery)
)

// startAudit compares the member's data with the others' until ctx ends: first if it was restarted,
// and then whenever that is due. It sends nil to compared when the member may serve, and a refusal
// that wraps ErrCorrupt when it must stop.
func (m *Member) startAudit(ctx context.Context, s *etcdserver.EtcdServer, restarted bool, compared chan<- error) {
	s.GoAttach(func() { // the server waits for it before it closes the database
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			select {
			case <-s.StoppingNotify():
				cancel()
			case <-ctx.Done():
			}
		}()
		report := func(err error) bool {
			if ctx.Err() != nil {
				return false
			}
			select {
			case compared <- err:
			case <-ctx.Done():
			}
			return err == nil
		}
		var err error
		if restarted {
			err = m.compare(ctx, s)
		}
		if report(err) {
			ticker := time.NewTicker(auditEvery + rand.N(auditEvery/20)) // not all members simultaneously
			defer ticker.Stop()
			report(m.audit(ctx, s, ticker.C))
		}
	})
}

// audit compares once a day, and after a compaction that has stored no hash. etcd stores none if the
// compaction before was still running, and so has nothing to compare while a cluster is that busy.
func (m *Member) audit(ctx context.Context, s *etcdserver.EtcdServer, ticks <-chan time.Time) error {
	covered := s.KV().FirstRev() // the last compaction that some hash covers
	for n, compacted := 1, covered; ; n++ {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks:
		}
		for _, stored := range s.KV().HashStorage().Hashes() {
			covered = max(covered, stored.Revision)
		}
		due := compacted > covered || n%auditsPerDay == 0
		compacted = s.KV().FirstRev()
		if !due {
			continue
		}
		if err := m.compare(ctx, s); err != nil {
			return err
		}
		covered = compacted
	}
}

// compare waits until a majority of the voters has the same data. If this member's differs, it records
// that for the agent, and returns a refusal that wraps ErrCorrupt.
func (m *Member) compare(ctx context.Context, s *etcdserver.EtcdServer) error {
	self := uint64(s.MemberID())
	pause := backoff.Backoff{Base: 100 * time.Millisecond, Max: auditEvery}
	for {
		c, err := m.askVoters(ctx, s)
		switch {
		case err != nil:
			return fmt.Errorf("etcd member %s: compare its data with the others': %w", m.cfg.Name, err)
		case slices.Contains(c.Majority, self):
			return etcddata.RemoveNote(m.cfg.StateDir, layout.EtcdFaultName)
		case slices.Contains(c.Damaged, self):
			var names []string
			for _, id := range c.Majority {
				names = append(names, wire.MemberName(s.Cluster(), types.ID(id)))
			}
			why := fmt.Errorf("%w: %s have the same, and are a majority", ErrCorrupt, strings.Join(names, " and "))
			return errors.Join(exitcode.Errorf(exitcode.Refused, "etcd member %s: %w", m.cfg.Name, why).
				WithHint("check the disk and the memory; the agent fetches the data again, or do it now: hactl etcd member replace %s, on this machine", m.cfg.Name),
				etcddata.RecordDifference(m.cfg.StateDir, why.Error()))
		}
		if !sleep.For(ctx, pause.Next()) {
			return ctx.Err()
		}
	}
}

// askVoters hashes this member's data, and asks one voter after the other for its hash at the same
// revision, until there is a majority. It asks again those that are down or behind. It returns without
// a majority if all have answered, a compaction came in between, or ctx ends.
func (m *Member) askVoters(ctx context.Context, s *etcdserver.EtcdServer) (tally.Comparison, error) {
	self := uint64(s.MemberID())
	if voters, ids := votersOf(s); len(voters) == 0 {
		return tally.Count(map[uint64]tally.Digest{self: {}}, ids), nil
	}
	began := time.Now()
	h, _, err := s.KV().HashStorage().HashByRev(0)
	if err != nil {
		return tally.Comparison{}, err
	}
	own, limit := tally.Digest{Revision: h.Revision, Compacted: h.CompactRevision, Hash: h.Hash}, s.Cfg.ReqTimeout()+4*time.Since(began)
	at := own.Revision
	if at == own.Compacted {
		at = 0 // see commonRevision
	}
	transport, err := rafthttp.NewRoundTripper(s.Cfg.PeerTLSInfo, s.Cfg.PeerDialTimeout())
	if err != nil {
		return tally.Comparison{}, err
	}
	client := &http.Client{Transport: transport}
	defer client.CloseIdleConnections()

	digests := map[uint64]tally.Digest{self: own}
	pause := backoff.Backoff{Base: 20 * time.Millisecond, Max: 2 * time.Second}
	for {
		others, ids := votersOf(s)
		outdated, missing := false, false
		for _, other := range others {
			if _, ok := digests[uint64(other.ID)]; ok {
				continue
			}
			asked, cancel := context.WithTimeout(ctx, limit)
			r, err := etcdserver.HashByRev(asked, s.Cluster().ID(), client, wire.FirstURL(other.PeerURLs), at)
			if asked.Err() != nil {
				limit = min(2*limit, tally.HashTimeout) // its disk may be slower than this one
			}
			cancel()
			switch {
			case errors.Is(err, rpctypes.ErrCompacted), err == nil && !tally.DigestOf(r).SameRange(own):
				outdated = true
			case err != nil:
				missing = true
			default:
				digests[uint64(other.ID)] = tally.DigestOf(r)
				if tally.DigestOf(r) != own {
					m.cfg.Logger.Warn("the data of another member differs from this one's; a majority decides which is damaged", "member", other.Name)
				}
				if c := tally.Count(digests, ids); len(c.Majority) > 0 {
					return c, nil
				}
			}
		}
		if outdated || !missing {
			return tally.Count(digests, ids), nil
		}
		if !sleep.For(ctx, pause.Next()) {
			return tally.Comparison{}, nil
		}
	}
}

// votersOf returns the other voters, and the IDs of all. The leader comes first, since it is known to run.
func votersOf(s *etcdserver.EtcdServer) (others []*membership.Member, ids []uint64) {
	for _, v := range s.Cluster().Members() {
		if v.IsLearner {
			continue
		}
		ids = append(ids, uint64(v.ID))
		switch v.ID {
		case s.MemberID():
		case s.Leader():
			others = slices.Insert(others, 0, v)
		default:
			others = append(others, v)
		}
	}
	return others, ids
}
