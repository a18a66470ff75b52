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
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
)

// etcdAccess has a separate connection to each member: one that hangs must not affect the others'
// results. Only members of this machine's generation answer.
type etcdAccess struct {
	members []*clientv3.Client // one for each member
	own     int                // the index of this master's among them
	// cluster uses any voter but our own, if there are others: etcd's client sends a member that
	// hangs its share of the requests for ten seconds, and ours may have to be restarted meanwhile.
	// It begins with the masters of the configuration; followVoters corrects that.
	cluster *clientv3.Client
	tls     *tls.Config
	voters  atomic.Int32 // how many there are, at most; 0: unknown
	learner atomic.Bool  // this master's member knew of one at its last answer
}

func newEtcdAccess(c *config.Cluster, own int, l layout.Layout) (*etcdAccess, error) {
	dir := filepath.Join(l.PKI(), "etcd")
	tlsConfig, err := pki.ClientTLS(pki.Files{
		Cert: filepath.Join(dir, "healthcheck-client.crt"),
		Key:  filepath.Join(dir, "healthcheck-client.key"),
		CA:   filepath.Join(dir, "ca.crt"),
	})
	if err != nil {
		return nil, err
	}
	dial := func(endpoints ...string) (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{
			Endpoints: endpoints, TLS: tlsConfig, Logger: zap.NewNop(),
			DialTimeout: 2 * time.Second, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 2 * time.Second,
			DialOptions: append(etcddata.Pin(l.State()).DialOptions(),
				grpc.WithStaticConnWindowSize(etcdconf.Window), grpc.WithStaticStreamWindowSize(etcdconf.Window),
				grpc.WithIdleTimeout(0),
				// By itself, gRPC would wait for up to two minutes before it tries a member again.
				grpc.WithConnectParams(grpc.ConnectParams{
					Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 3 * time.Second},
					MinConnectTimeout: 20 * time.Second,
				}),
			),
		})
	}
	a := &etcdAccess{own: own, tls: tlsConfig}
	for _, m := range c.Masters {
		cl, err := dial(m.EtcdClientURL())
		if err != nil {
			return nil, errors.Join(err, a.close())
		}
		a.members = append(a.members, cl)
	}
	if a.cluster, err = dial(elsewhere(c.EtcdClientURLs(), own)...); err != nil {
		return nil, errors.Join(err, a.close())
	}
	// Otherwise the first call reads the endpoints, without a lock, while followVoters may change them.
	a.cluster.ActiveConnection().Connect()
	return a, nil
}

// elsewhere returns the endpoints without our own one, unless it is the only one.
func elsewhere(endpoints []string, own int) []string {
	if len(endpoints) == 1 {
		return endpoints
	}
	return slices.Concat(endpoints[:own], endpoints[own+1:])
}

// votersEvery is the pause between two looks at etcd's voters.
const votersEvery = 2 * time.Second

// followVoters keeps the cluster client pointed at the voters, until ctx ends. Not all masters of the
// configuration vote: this one may be alone, before the others have joined or after a recovery.
func (a *etcdAccess) followVoters(ctx context.Context) error {
	var last *clientv3.MemberListResponse
	for {
		asked, cancel := context.WithTimeout(ctx, votersEvery)
		list, err := a.members[a.own].MemberList(asked, clientv3.WithSerializable())
		cancel()
		switch {
		case err == nil:
			last = list
			a.learner.Store(slices.ContainsFunc(list.Members, (*etcdserverpb.Member).GetIsLearner))
			a.use(slices.DeleteFunc(slices.Clone(list.Members), (*etcdserverpb.Member).GetIsLearner), list.Header.GetMemberId())
		case last != nil: // a learner may have become a voter since
			a.use(last.Members, last.Header.GetMemberId())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-beat.After(votersEvery):
		}
	}
}

// use records who votes. own is the ID of this master's member.
func (a *etcdAccess) use(voters []*etcdserverpb.Member, own uint64) {
	a.voters.Store(int32(len(voters)))
	if want := othersOf(voters, own); len(want) > 0 && !slices.Equal(want, a.cluster.Endpoints()) {
		a.cluster.SetEndpoints(want...)
	}
}

// present returns how many of the configured masters there really are: no more than etcd has voters.
func (a *etcdAccess) present(configured int) int {
	if n := int(a.voters.Load()); n > 0 {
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

// statusOf asks one member for its status over the client's open connection. The client's own
// Status method opens a new one each time, which costs ten times as much.
func statusOf(ctx context.Context, member *clientv3.Client) (*etcdserverpb.StatusResponse, error) {
	return etcdserverpb.NewMaintenanceClient(member.ActiveConnection()).Status(ctx, &etcdserverpb.StatusRequest{})
}

func (a *etcdAccess) close() error {
	var errs []error
	for _, c := range append(a.members, a.cluster) {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// probeKey is the key that probes read. It need not exist.
const probeKey = "/hactl/probe"

// ownFirst is how long this master's member may take to answer before the others are asked as
// well.
const ownFirst = 100 * time.Millisecond

// quorum returns nil if a linearizable read works through any member. Every read costs all
// members something, so the others are only asked if our own does not answer.
func (a *etcdAccess) quorum(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan error, len(a.members))
	ask := func(m *clientv3.Client) {
		_, err := m.Get(ctx, probeKey, clientv3.WithCountOnly())
		answers <- err
	}
	go ask(a.members[a.own])
	late := time.NewTimer(ownFirst)
	defer late.Stop()
	var errs []error
	for others := false; len(errs) < len(a.members); {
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
		for i, m := range a.members {
			if i != a.own {
				go ask(m)
			}
		}
	}
	return fmt.Errorf("no linearizable read works: %w", errors.Join(errs...))
}
