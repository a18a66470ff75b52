package etcdcluster

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/relay"
)

// detour lets another member answer this one's clients while its database is defragmented.
//
//	client ──▶ this member ──▶ another member
//
// A defragmentation locks the database for some seconds per gigabyte, and so every read and the
// answer to every write, although Raft continues. A client that uses only this member, as an
// API server does (docs/adr/0006), would hang for that time. So its calls are forwarded. They
// use the API servers' certificate, and this member first checks who may write what.
type detour struct {
	mu          sync.Mutex
	destination *destination // the present one of clients' calls

	snapshots  atomic.Int32                                // snapshots of this member that are being read
	helping    atomic.Int32                                // streams from members that are being defragmented
	busy       atomic.Bool                                 // a defragmentation is under way or about to begin
	lastStatus atomic.Pointer[etcdserverpb.StatusResponse] // this member's status before the last defragmentation
}

const (
	// detourMark is in the metadata of forwarded calls, which are not forwarded again.
	detourMark = "hactl-detour"
	// clusterMark is beside it, with the ID of the cluster that the call is for.
	clusterMark = "hactl-cluster"
	// detourTry is how long another member may take to show that it works, and how long to wait
	// until other members no longer need this one.
	detourTry = time.Second
	// detourPatience is how long to wait for calls that are under way before the
	// defragmentation begins. Calls that take longer must wait for its end.
	detourPatience = 2 * time.Second
	// catchUpLimit is how long it may take to apply the entries that were committed meanwhile.
	catchUpLimit = time.Minute
)

func newDetour() *detour { return &detour{destination: newDestination(nil)} }

// destination says which member answers the clients.
type destination struct {
	to *grpc.ClientConn // nil: this member itself
	// ctx ends when clients are redirected. This ends the streams that would otherwise continue
	// for ever.
	ctx   context.Context
	end   context.CancelFunc
	calls sync.WaitGroup // calls under way
}

func newDestination(to *grpc.ClientConn) *destination {
	dest := &destination{to: to}
	dest.ctx, dest.end = context.WithCancel(context.Background())
	return dest
}

// beginCall returns the destination of a new call. At the end, the caller must call Done on the
// destination's calls.
func (d *detour) beginCall() *destination {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.destination.calls.Add(1)
	return d.destination
}

func (d *detour) current() *destination {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.destination
}

// redirect sends clients to another member, or back to this one if to is nil. It returns a
// channel that is closed when the calls to the old destination have ended.
func (d *detour) redirect(to *grpc.ClientConn) <-chan struct{} {
	d.mu.Lock()
	old := d.destination
	d.destination = newDestination(to)
	d.mu.Unlock()
	old.end()
	ended := make(chan struct{})
	go func() {
		old.calls.Wait()
		close(ended)
	}()
	return ended
}

// callKind says what happens to a method's calls during a detour.
type callKind int

const (
	local     callKind = iota // this member answers: the call is about it, or does not need the database
	forwarded                 // another member answers
	reopened                  // another member answers; the stream never ends by itself, so each redirection ends it, and its client opens it again
)

func callKindOf(method string) callKind {
	service, name := "", method
	if i := strings.LastIndexByte(method, '/'); i >= 0 {
		service, name = strings.TrimPrefix(method[:i], "/"), method[i+1:]
	}
	switch service {
	case "etcdserverpb.Watch":
		return reopened
	case "etcdserverpb.KV", "etcdserverpb.Cluster", "etcdserverpb.Auth":
		return forwarded
	case "etcdserverpb.Lease":
		if name == "LeaseKeepAlive" { // the answer needs the store's revision
			return reopened
		}
		return forwarded
	case "etcdserverpb.Maintenance":
		if name == "Snapshot" || name == "Alarm" || name == "Downgrade" {
			return forwarded
		}
	}
	return local // also v3lock and v3election, because their sessions belong to this member
}

// detourCall is an interceptor. It comes before the one that repeats lost writes, because the
// member that answers does that.
func (m *Member) detourCall(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if m.isForAnotherCluster(ctx) {
		return nil, relay.ErrNotSent
	}
	switch info.FullMethod {
	case etcdserverpb.Maintenance_Defragment_FullMethodName:
		if server, ok := info.Server.(etcdserverpb.MaintenanceServer); ok && m.detour.current().to == nil {
			if st, err := server.Status(ctx, &etcdserverpb.StatusRequest{}); err == nil {
				m.detour.lastStatus.Store(st)
			}
		}
		return m.defragment(ctx, req, handler)
	case etcdserverpb.Maintenance_Status_FullMethodName:
		return m.statusDuringDetour(ctx, req, handler)
	}
	if callKindOf(info.FullMethod) != forwarded || isMarked(ctx) {
		return handler(ctx, req)
	}
	dest := m.detour.beginCall()
	defer dest.calls.Done()
	if dest.to == nil {
		return handler(ctx, req)
	}
	return relay.Call(m.marked(ctx), dest.to, info.FullMethod, req)
}

// isMarked reports whether a call was forwarded by a member that is being defragmented.
func isMarked(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, detourMark)) > 0
}

// marked returns the context for forwarding a call, which the other member does not forward again.
func (m *Member) marked(ctx context.Context) context.Context {
	return relay.Context(ctx, detourMark, "1", clusterMark, m.server.Load().Cluster().ID().String())
}

// isForAnotherCluster reports whether a member of another cluster has forwarded a call. It still
// knows this address if this master was recovered or restored without it.
func (m *Member) isForAnotherCluster(ctx context.Context) bool {
	ids, s := metadata.ValueFromIncomingContext(ctx, clusterMark), m.server.Load()
	return len(ids) > 0 && (s == nil || ids[0] != s.Cluster().ID().String())
}

// detourStream is detourCall for streams.
func (m *Member) detourStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if m.isForAnotherCluster(ss.Context()) {
		return relay.ErrNotSent
	}
	d, kind := m.detour, callKindOf(info.FullMethod)
	if kind == local {
		return handler(srv, ss)
	}
	if kind == reopened && isMarked(ss.Context()) {
		d.helping.Add(1)
		defer d.helping.Add(-1)
		return handler(srv, ss)
	}
	if kind == reopened {
		dest := d.current()
		if dest.to != nil {
			handler = func(_ any, ss grpc.ServerStream) error {
				return relay.Stream(m.marked(ss.Context()), ss, dest.to, info.FullMethod)
			}
		}
		return relay.EndWith(dest.ctx)(srv, ss, info, handler)
	}
	dest := d.beginCall()
	defer dest.calls.Done()
	if dest.to != nil && !isMarked(ss.Context()) {
		return relay.Stream(m.marked(ss.Context()), ss, dest.to, info.FullMethod)
	}
	if info.FullMethod == etcdserverpb.Maintenance_Snapshot_FullMethodName {
		d.snapshots.Add(1)
		defer d.snapshots.Add(-1)
	}
	return handler(srv, ss)
}

// defragment handles each call that starts a defragmentation, whoever makes it.
func (m *Member) defragment(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	s, d := m.server.Load(), m.detour
	if s == nil {
		return handler(ctx, req)
	}
	if !d.busy.CompareAndSwap(false, true) {
		return nil, status.Error(codes.FailedPrecondition, "hactl: this member is being defragmented already")
	}
	defer d.busy.Store(false)
	if s.Leader() == s.MemberID() {
		// Otherwise no lease could be kept alive meanwhile.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.cfg.MoveTimeout)
		_, err := m.moveAway(ctx, s)
		cancel()
		if err != nil && !errors.Is(err, errNobody) {
			return nil, status.Errorf(codes.Unavailable, "hactl: the leadership could not be moved first: %v", err)
		}
	}
	to, err := m.helper(ctx, s)
	if err != nil {
		m.cfg.Logger.Warn("no other member answers this one's clients while it is defragmented: they wait", "member", m.cfg.Name, "err", err)
	} else {
		stop, err := m.holdHelper(to)
		if err != nil {
			_ = to.Close()
			return nil, status.Errorf(codes.Unavailable, "hactl: the member that should answer meanwhile: %v", err)
		}
		defer stop()
	}
	if err := d.checkFree(ctx); err != nil {
		if to != nil {
			_ = to.Close()
		}
		return nil, err
	}
	if ctx.Err() != nil { // the caller has given up
		if to != nil {
			_ = to.Close()
		}
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if to == nil {
		return handler(ctx, req)
	}
	m.metrics.detour.Set(1)
	defer m.metrics.detour.Set(0)
	before := d.redirect(to)
	defer func() { // clients come back whatever happens
		away := d.redirect(nil)
		go func() {
			<-away
			_ = to.Close()
		}()
	}()
	began := time.Now()
	select {
	case <-before:
	case <-time.After(detourPatience):
	}
	locked := time.Now()
	resp, err := handler(ctx, req)
	unlocked := time.Now()
	catchUp(s)
	m.cfg.Logger.Info("another member answered this one's clients while it was defragmented", "member", m.cfg.Name,
		"ended", locked.Sub(began), "took", unlocked.Sub(locked), "caughtUp", time.Since(unlocked))
	return resp, err
}

// checkFree returns an error if this member must not be defragmented now: because a snapshot of
// it is being read, which would delay the defragmentation with the database locked; or because
// it answers for another member that is being defragmented.
func (d *detour) checkFree(ctx context.Context) error {
	if d.snapshots.Load() > 0 {
		return status.Error(codes.FailedPrecondition, "hactl: a snapshot of this member is being read; try again when that is done")
	}
	ctx, cancel := context.WithTimeout(ctx, detourTry) // the other one may have just finished
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for d.helping.Load() > 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return status.Error(codes.FailedPrecondition, "hactl: another member is being defragmented, and this one answers for it; try again when that is done")
		}
	}
	return nil
}

// holdHelper opens an idle stream, which tells the other member that it is needed until stop is
// called.
func (m *Member) holdHelper(to *grpc.ClientConn) (stop func(), err error) {
	ctx, cancel := context.WithCancel(m.marked(context.Background()))
	if _, err := etcdserverpb.NewWatchClient(to).Watch(ctx); err != nil {
		cancel()
		return nil, err
	}
	return cancel, nil
}

// catchUp waits until s has applied the entries that were committed while it could not.
func catchUp(s *etcdserver.EtcdServer) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(catchUpLimit)
	for s.AppliedIndex()+10 < s.CommittedIndex() {
		select {
		case <-tick.C:
		case <-s.StoppingNotify():
			return
		case <-limit:
			return
		}
	}
}

// helper connects to another healthy voter, preferably the leader.
func (m *Member) helper(ctx context.Context, s *etcdserver.EtcdServer) (*grpc.ClientConn, error) {
	if !m.cfg.Uses(config.Detour) {
		return nil, errors.New("the detour is off in the configuration")
	}
	if s.AuthStore().IsAuthEnabled() {
		return nil, errors.New("cannot proxy: etcd authentication is enabled")
	}
	creds := insecure.NewCredentials()
	if m.cfg.ClientTLS.Cert != "" {
		conf, err := m.cfg.ClientTLS.info().ClientConfig()
		if err != nil {
			return nil, err
		}
		creds = credentials.NewTLS(conf)
	} else if m.cfg.ServerTLS.Cert != "" {
		return nil, errors.New("there is no certificate to ask others with")
	}
	var at []resolver.Address
	for _, other := range s.Cluster().Members() {
		if other.ID == s.MemberID() || other.IsLearner || len(other.ClientURLs) == 0 {
			continue
		}
		u, err := url.Parse(other.ClientURLs[0])
		if err != nil {
			continue
		}
		a := resolver.Address{Addr: u.Host, ServerName: u.Hostname()}
		if other.ID == s.Leader() {
			at = slices.Insert(at, 0, a)
		} else {
			at = append(at, a)
		}
	}
	err := errNobody
	for range at {
		var conn *grpc.ClientConn
		if conn, err = connect(at, creds); err != nil {
			return nil, err
		}
		// The linearizable read also ensures that the other member has everything that this one
		// has answered.
		if err = m.tryHelper(ctx, conn); err == nil {
			return conn, nil
		}
		_ = conn.Close()
		at = append(at[1:], at[0])
	}
	return nil, err
}

// connect returns a connection to the first address that accepts, and to another one if that is
// lost.
func connect(at []resolver.Address, creds credentials.TransportCredentials) (*grpc.ClientConn, error) {
	names := manual.NewBuilderWithScheme("hactl")
	names.InitialState(resolver.State{Addresses: at})
	return grpc.NewClient("hactl:///members", append(relay.Options(creds), grpc.WithResolvers(names))...)
}

func (m *Member) tryHelper(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, detourTry)
	defer cancel()
	resp, err := etcdserverpb.NewKVClient(conn).Range(m.marked(ctx), &etcdserverpb.RangeRequest{Key: []byte("hactl"), CountOnly: true})
	if err == nil && resp.GetHeader().GetClusterId() != uint64(m.server.Load().Cluster().ID()) { // older releases ignore clusterMark
		return errors.New("the other member belongs to another cluster")
	}
	return err
}

// statusDuringDetour answers questions for the status of a member that is being defragmented,
// without its database. The member still votes, and should not seem to be lost.
func (m *Member) statusDuringDetour(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	s, last := m.server.Load(), m.detour.lastStatus.Load()
	if m.detour.current().to == nil || s == nil || last == nil {
		return handler(ctx, req)
	}
	current := proto.CloneOf(last)
	current.Leader, current.RaftTerm = uint64(s.Leader()), s.Term()
	current.RaftIndex, current.RaftAppliedIndex = s.CommittedIndex(), s.AppliedIndex()
	return current, nil
}
