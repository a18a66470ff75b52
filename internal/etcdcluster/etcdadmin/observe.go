package etcdadmin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// ObserveTimeout is how long a member may take to answer Observe. A member that hangs counts as
// one that does not answer.
const ObserveTimeout = 1200 * time.Millisecond

// Role is a member's role in its cluster.
type Role string

// The roles. An unknown role is empty.
const (
	Leader  Role = "leader"
	Voter   Role = "voter" // a voter that does not lead
	Learner Role = "learner"
)

// MemberStatus is what a member says about itself, and the others about it.
type MemberStatus struct {
	ID        uint64        `json:"-"`
	IDText    string        `json:"id,omitempty"` // ID as etcd writes it; empty: unknown
	ClusterID string        `json:"clusterID,omitempty"`
	Name      string        `json:"name,omitempty"` // empty: unknown, or added and never started
	Role      Role          `json:"role,omitempty"`
	Endpoint  string        `json:"endpoint,omitempty"`
	PeerURLs  []string      `json:"peerURLs,omitempty"`
	Reachable bool          `json:"reachable"`
	Error     string        `json:"error,omitempty"`        // why it is not reachable
	LeaderID  string        `json:"leader,omitempty"`       // the leader that it follows; empty: none
	Term      uint64        `json:"term,omitempty"`         // Raft's
	Index     uint64        `json:"raftIndex,omitempty"`    // the last committed entry that it knows
	Applied   uint64        `json:"appliedIndex,omitempty"` // the last entry that is in its store
	Revision  int64         `json:"revision,omitempty"`     // of its store
	DBSize    int64         `json:"dbSizeBytes,omitempty"`  // size of the file
	DBInUse   int64         `json:"dbInUseBytes,omitempty"` // a defragmentation frees the rest
	DBQuota   int64         `json:"dbQuotaBytes,omitempty"` // the greatest allowed DBSize
	Version   string        `json:"version,omitempty"`      // of etcd
	Alarms    []string      `json:"alarms,omitempty"`       // those that name it: NOSPACE, CORRUPT
	Latency   time.Duration `json:"latencyNanos,omitempty"` // how long the answer took
	// StorageVersion is the release of etcd whose format its data has, such as 3.6.0.
	StorageVersion string `json:"-"`
	// Unlisted means that the cluster's list of members has none at this endpoint.
	Unlisted bool `json:"unlisted,omitempty"`
	// ClusterAlarms are the alarms that name no present member. They apply to this one like all
	// others; see Alarms.
	ClusterAlarms []Alarm `json:"clusterAlarms,omitempty"`
}

// Observe returns the status of the members at endpoints (client URLs), and then of those
// members that only these know. It asks all at the same time, each for at most ObserveTimeout.
// It needs no quorum, because every member answers for itself. The result begins with the
// endpoints, in their order. A nil tlsConfig means plain text.
func Observe(ctx context.Context, endpoints []string, tlsConfig *tls.Config) []MemberStatus {
	return ObserveWithin(ctx, endpoints, tlsConfig, ObserveTimeout)
}

// ObserveWithin is Observe with another limit.
func ObserveWithin(ctx context.Context, endpoints []string, tlsConfig *tls.Config, limit time.Duration) []MemberStatus {
	return observe(ctx, endpoints, tlsConfig, limit, nil)
}

// observe is ObserveWithin. After ObserveTimeout it calls late, if that is not nil, for
// each endpoint that has not answered yet, possibly for several simultaneously.
func observe(ctx context.Context, endpoints []string, tlsConfig *tls.Config, limit time.Duration, late func(endpoint string)) []MemberStatus {
	answers := observeAll(ctx, endpoints, tlsConfig, limit, late)
	known := newestList(answers)
	var more []string
	for _, m := range known {
		if len(m.ClientURLs) > 0 && !slices.ContainsFunc(answers, func(a answer) bool { return a.is(m) }) {
			more = append(more, m.ClientURLs[0])
		}
	}
	if len(more) > 0 {
		answers = append(answers, observeAll(ctx, more, tlsConfig, limit, late)...)
		known = newestList(answers)
	}
	return merge(answers, known)
}

// Locate returns the first of endpoints at which the member with this ID answers. It asks no others.
func Locate(ctx context.Context, endpoints []string, tlsConfig *tls.Config, id uint64) (endpoint string, ok bool) {
	for _, a := range observeAll(ctx, endpoints, tlsConfig, ObserveTimeout, nil) {
		if a.err == nil && a.st.GetHeader().GetMemberId() == id {
			return a.endpoint, true
		}
	}
	return "", false
}

// answer is the answer from one endpoint.
type answer struct {
	endpoint string
	err      error
	latency  time.Duration
	st       *etcdserverpb.StatusResponse
	members  []*etcdserverpb.Member
}

// is reports whether the answer is from m, or would have been.
func (a answer) is(m *etcdserverpb.Member) bool {
	if a.st != nil {
		return a.st.GetHeader().GetMemberId() == m.GetID()
	}
	return slices.ContainsFunc(m.GetClientURLs(), func(u string) bool { return wire.HostPort(u) == wire.HostPort(a.endpoint) })
}

func observeAll(ctx context.Context, endpoints []string, tlsConfig *tls.Config, limit time.Duration, late func(endpoint string)) []answer {
	answers := make([]answer, len(endpoints))
	var wg sync.WaitGroup
	for i, ep := range endpoints {
		wg.Go(func() {
			if late != nil {
				defer time.AfterFunc(ObserveTimeout, func() { late(ep) }).Stop()
			}
			answers[i] = observeOne(ctx, ep, tlsConfig, limit)
		})
	}
	wg.Wait()
	return answers
}

func observeOne(ctx context.Context, endpoint string, tlsConfig *tls.Config, limit time.Duration) answer {
	a := answer{endpoint: endpoint}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := wire.Dial(endpoint, tlsConfig)
	if err != nil {
		a.err = err
		return a
	}
	defer conn.Close()
	began := time.Now()
	if a.st, a.err = etcdserverpb.NewMaintenanceClient(conn).Status(ctx, &etcdserverpb.StatusRequest{}); a.err != nil {
		a.err, a.st = plainError(a.err), nil
		if ctx.Err() != nil {
			a.err = fmt.Errorf("no answer within %v", limit)
		}
		return a
	}
	a.latency = time.Since(began)
	list, err := etcdserverpb.NewClusterClient(conn).MemberList(ctx, &etcdserverpb.MemberListRequest{Linearizable: false})
	if err != nil {
		return a // a learner does not answer this, but the others do
	}
	a.members = list.GetMembers()
	return a
}

// plainError removes what gRPC writes around an error's message.
func plainError(err error) error {
	st := status.Convert(err)
	if st.Code() == codes.DeadlineExceeded {
		return fmt.Errorf("no answer in time: %w", context.DeadlineExceeded)
	}
	return errors.New(wire.OneLine(st.Message()))
}

// clusterOf returns the ID of the cluster that the answers are about. After a recovery, members
// of the old cluster may still run at the same addresses and with higher indexes, so the
// cluster with a leader counts.
func clusterOf(answers []answer) uint64 {
	var best uint64
	led := false
	for _, a := range answers {
		leader := a.st.GetLeader() != 0
		firstLed := leader && !led
		better := best == 0 || firstLed
		if id := a.st.GetHeader().GetClusterId(); id != 0 && better {
			best, led = id, leader
		}
	}
	return best
}

// ofCluster returns the answers from that cluster.
func ofCluster(answers []answer) []answer {
	id := clusterOf(answers)
	return slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return a.st == nil || a.st.GetHeader().GetClusterId() != id })
}

// newestList returns the member list of the member that has applied the most entries.
func newestList(answers []answer) []*etcdserverpb.Member {
	var best []*etcdserverpb.Member
	at := uint64(0)
	for _, a := range ofCluster(answers) {
		if newest := best == nil || a.st.GetRaftAppliedIndex() > at; len(a.members) > 0 && newest {
			best, at = a.members, a.st.GetRaftAppliedIndex()
		}
	}
	return best
}

func merge(answers []answer, known []*etcdserverpb.Member) []MemberStatus {
	alarms, leader := alarmsOf(ofCluster(answers)), leaderOfAll(ofCluster(answers))
	var out []MemberStatus
	seen := map[uint64]bool{}
	add := func(s MemberStatus, m *etcdserverpb.Member) {
		if m != nil {
			s.ID, s.Name, s.PeerURLs = m.GetID(), m.GetName(), m.GetPeerURLs()
			s.Role = Voter
			if m.GetIsLearner() {
				s.Role = Learner
			}
		}
		if s.ID != 0 {
			if seen[s.ID] {
				return // two endpoints of one member
			}
			seen[s.ID] = true
			s.IDText = wire.ID(s.ID)
			if !s.Unlisted {
				s.Alarms = alarms[s.ID]
			}
			if s.ID == leader && s.Reachable {
				s.Role = Leader
			}
		}
		out = append(out, s)
	}
	for _, a := range answers {
		var m *etcdserverpb.Member
		if i := slices.IndexFunc(known, a.is); i >= 0 {
			m = known[i]
		}
		s := a.status()
		s.Unlisted = m == nil && len(known) > 0
		add(s, m)
	}
	for _, m := range known {
		if !seen[m.GetID()] {
			add(MemberStatus{Error: "it was added and never started"}, m)
		}
	}
	return withClusterAlarms(out, alarms)
}

func (a answer) status() MemberStatus {
	s := MemberStatus{Endpoint: a.endpoint, Reachable: a.err == nil, Latency: a.latency}
	if a.err != nil {
		s.Error = a.err.Error()
		return s
	}
	st := a.st
	s.ID, s.ClusterID = st.GetHeader().GetMemberId(), wire.ID(st.GetHeader().GetClusterId())
	s.Term, s.Index, s.Applied = st.GetRaftTerm(), st.GetRaftIndex(), st.GetRaftAppliedIndex()
	s.Revision = st.GetHeader().GetRevision()
	s.DBSize, s.DBInUse, s.DBQuota = st.GetDbSize(), st.GetDbSizeInUse(), st.GetDbSizeQuota()
	s.Version, s.StorageVersion = st.GetVersion(), st.GetStorageVersion()
	if st.GetLeader() != 0 {
		s.LeaderID = wire.ID(st.GetLeader())
	}
	s.Role = Voter
	if st.GetIsLearner() {
		s.Role = Learner
	}
	return s
}

// leaderOfAll returns the leader in the highest term that any member knows. A leader that was
// frozen may still believe that it leads.
func leaderOfAll(answers []answer) uint64 {
	var leader, term uint64
	for _, a := range answers {
		if l := a.st.GetLeader(); l != 0 && a.st.GetRaftTerm() >= term {
			leader, term = l, a.st.GetRaftTerm()
		}
	}
	return leader
}
