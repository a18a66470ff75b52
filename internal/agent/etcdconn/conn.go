package etcdconn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
)

// Timeout is how long a single request to etcd may take.
const Timeout = 2 * time.Second

// Conn has a separate connection to each member: one that hangs must not affect the others'
// results. Only members of this machine's generation answer.
type Conn struct {
	masters []config.Master
	members []*clientv3.Client // one for each master
	own     int                // the index of this master's among them
	// Cluster uses any voter but our own, if there are others: etcd's client sends a member that
	// hangs its share of the requests for ten seconds, and ours may have to be restarted meanwhile.
	// It begins with the masters of the configuration; FollowVoters corrects that.
	Cluster *clientv3.Client
	TLS     *tls.Config
	voters  atomic.Int32 // how many there are, at most; 0: unknown
	learner atomic.Bool  // this master's member knew of one at its last answer
}

// Dial prepares the connections without waiting for them. own is this master's index in cluster.Masters.
func Dial(cluster *config.Cluster, own int, l layout.Layout) (*Conn, error) {
	tlsConfig, err := pki.ClientTLS(pki.FilesIn(filepath.Join(l.PKI(), "etcd"), "healthcheck-client"))
	if err != nil {
		return nil, err
	}
	dial := func(endpoints ...string) (*clientv3.Client, error) {
		return etcdclient.New(etcdclient.Config{
			Endpoints: endpoints, TLS: tlsConfig,
			DialOptions: append(etcddata.Pin(l.State()).DialOptions(),
				grpc.WithStaticConnWindowSize(etcdconf.Window), grpc.WithStaticStreamWindowSize(etcdconf.Window),
				grpc.WithIdleTimeout(0),
				// By default, gRPC would wait for up to two minutes before it tries a member again.
				grpc.WithConnectParams(grpc.ConnectParams{
					Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 3 * time.Second},
					MinConnectTimeout: 20 * time.Second,
				}),
			),
		})
	}
	c := &Conn{masters: cluster.Masters, own: own, TLS: tlsConfig}
	for _, m := range cluster.Masters {
		cl, err := dial(m.EtcdClientURL())
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.members = append(c.members, cl)
	}
	if c.Cluster, err = dial(elsewhere(cluster.EtcdClientURLs(), own)...); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	// Otherwise the first call reads the endpoints, without a lock, while FollowVoters may change them.
	c.Cluster.ActiveConnection().Connect()
	return c, nil
}

// Own returns the connection to this master's member.
func (c *Conn) Own() *clientv3.Client { return c.members[c.own] }

// IsLeader reports whether this master's member responds and is the leader.
func (c *Conn) IsLeader(ctx context.Context) bool { return Leads(ctx, c.Own()) }

// Voters returns this master, and the others whose members vote. Until that is known, it returns all.
func (c *Conn) Voters() []config.Master {
	others := c.Cluster.Endpoints()
	return slices.DeleteFunc(slices.Clone(c.masters), func(m config.Master) bool {
		return m.Name != c.masters[c.own].Name && !slices.Contains(others, m.EtcdClientURL())
	})
}

// HasOneVoter reports whether the cluster is known to have a single voter.
func (c *Conn) HasOneVoter() bool { return c.Present(len(c.masters)) == 1 }

// HasLearner reports whether this master's member knew of a learner when it last answered.
func (c *Conn) HasLearner() bool { return c.learner.Load() }

// elsewhere returns the endpoints without our own one, unless it is the only one.
func elsewhere(endpoints []string, own int) []string {
	if len(endpoints) == 1 {
		return endpoints
	}
	return slices.Concat(endpoints[:own], endpoints[own+1:])
}

// votersEvery is the pause between two checks of etcd's voters.
const votersEvery = 2 * time.Second

// FollowVoters keeps the cluster client pointed at the voters, until ctx ends. Not all masters of the
// configuration vote: this one may be alone, before the others have joined or after a recovery.
func (c *Conn) FollowVoters(ctx context.Context) error {
	var last *clientv3.MemberListResponse
	for range beat.Rounds(ctx, votersEvery) {
		asked, cancel := context.WithTimeout(ctx, votersEvery)
		list, err := c.Own().MemberList(asked, clientv3.WithSerializable())
		cancel()
		switch {
		case err == nil:
			last = list
			c.learner.Store(slices.ContainsFunc(list.Members, (*etcdserverpb.Member).GetIsLearner))
			c.use(slices.DeleteFunc(slices.Clone(list.Members), (*etcdserverpb.Member).GetIsLearner), list.Header.GetMemberId())
		case last != nil: // a learner may have become a voter since
			c.use(last.Members, last.Header.GetMemberId())
		}
	}
	return nil
}

// use records who votes. own is the ID of this master's member.
func (c *Conn) use(voters []*etcdserverpb.Member, own uint64) {
	c.voters.Store(int32(len(voters)))
	if want := othersOf(voters, own); len(want) > 0 && !slices.Equal(want, c.Cluster.Endpoints()) {
		c.Cluster.SetEndpoints(want...)
	}
}

// Present returns how many of the configured masters there really are: no more than etcd has voters.
func (c *Conn) Present(configured int) int {
	if n := int(c.voters.Load()); n > 0 {
		return min(n, configured)
	}
	return configured
}

// othersOf returns the sorted endpoints of all voters but own, or those of own if it votes alone. Of
// two or more voters, every quorum has one that is not own.
func othersOf(voters []*etcdserverpb.Member, own uint64) []string {
	var endpoints []string
	for _, m := range voters {
		if m.ID != own || len(voters) == 1 {
			endpoints = append(endpoints, m.ClientURLs...)
		}
	}
	slices.Sort(endpoints)
	return endpoints
}

// Status asks one member for its status over the client's open connection. The client's own
// Status method opens a new one each time, which costs ten times as much.
func Status(ctx context.Context, member *clientv3.Client) (*etcdserverpb.StatusResponse, error) {
	return etcdserverpb.NewMaintenanceClient(member.ActiveConnection()).Status(ctx, &etcdserverpb.StatusRequest{})
}

// Leads reports whether the member responds and is the leader.
func Leads(ctx context.Context, member *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	st, err := Status(ctx, member)
	return err == nil && st.Header != nil && st.Leader == st.Header.MemberId
}

// HasLeader reports whether the member responds and knows a leader.
func HasLeader(ctx context.Context, member *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	st, err := Status(ctx, member)
	return err == nil && st.Leader != 0
}

// Close closes all connections.
func (c *Conn) Close() error {
	var errs []error
	for _, c := range append(c.members, c.Cluster) {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// ownFirst is how long this master's member may take to answer before the others are asked as
// well.
const ownFirst = 100 * time.Millisecond

// Quorum returns nil if a linearizable read works through any member. Every read costs all
// members something, so the others are only asked if our own does not answer.
func (c *Conn) Quorum(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan error, len(c.members))
	ask := func(m *clientv3.Client) {
		_, err := m.Get(ctx, layout.KeyProbe, clientv3.WithCountOnly())
		answers <- err
	}
	go ask(c.Own())
	late := time.NewTimer(ownFirst)
	defer late.Stop()
	var errs []error
	for others := false; len(errs) < len(c.members); {
		select {
		case err := <-answers:
			if err == nil {
				return nil
			}
			errs = append(errs, err)
		case <-late.C:
		}
		if others {
			continue
		}
		others = true
		for i, m := range c.members {
			if i != c.own {
				go ask(m)
			}
		}
	}
	return fmt.Errorf("no linearizable read works: %w", errors.Join(errs...))
}
