package detour

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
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

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/additions/election"
	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
)

// Detour lets another member answer this one's clients while its database is defragmented.
type Detour struct {
	cfg    etcdconf.Config
	server func() *etcdserver.EtcdServer
	active prometheus.Gauge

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
	// bypassMark replaces it if the reason is a slow disk. That may last for ever, so it must not keep the other
	// member from a defragmentation, which forwards such calls once more.
	bypassMark = "hactl-bypass"
	// clusterMark is beside them, with the ID of the cluster that the call is for.
	clusterMark = "hactl-cluster"
	// detourTry is how long another member gets at least to show that it works, and how long to wait
	// until other members no longer need this one.
	detourTry = time.Second
	// drainTimeout is how long to wait for calls that are under way before the
	// defragmentation begins. Calls that take longer must wait for its end.
	drainTimeout = 2 * time.Second
	// catchUpLimit is how long it may take to apply the entries that were committed meanwhile.
	catchUpLimit = time.Minute
)

// New returns the Detour of a member. server returns nil until the member has started. active is
// 1 while another member answers.
func New(cfg etcdconf.Config, server func() *etcdserver.EtcdServer, active prometheus.Gauge) *Detour {
	return &Detour{cfg: cfg, server: server, active: active, destination: newDestination(nil, "")}
}

// Snapshot calls read, which reads a snapshot of the member, and refuses defragmentations meanwhile:
// one would lock the database and then wait for the reader. It does nothing if one has begun.
func (d *Detour) Snapshot(read func() error) error {
	d.snapshots.Add(1) // before the check, because a defragmentation does it the other way round
	defer d.snapshots.Add(-1)
	if d.busy.Load() {
		return nil
	}
	return read()
}

// destination says which member answers the clients.
type destination struct {
	to   *grpc.ClientConn // nil: this member itself
	mark string           // detourMark or bypassMark, with to
	// ctx ends when clients are redirected. This ends the streams that would otherwise continue
	// for ever.
	ctx   context.Context
	end   context.CancelFunc
	calls sync.WaitGroup // calls under way
}

func newDestination(to *grpc.ClientConn, mark string) *destination {
	dest := &destination{to: to, mark: mark}
	dest.ctx, dest.end = context.WithCancel(context.Background())
	return dest
}

// forwards reports whether a call goes to another member. No call is forwarded twice for the same reason.
func (dest *destination) forwards(ctx context.Context, method string) bool {
	if dest.mark == bypassMark && !isBypassed(method) {
		return false
	}
	return dest.to != nil && !isMarked(ctx) && len(metadata.ValueFromIncomingContext(ctx, dest.mark)) == 0
}

// beginCall returns the destination of a new call. At the end, the caller must call Done on the
// destination's calls.
func (d *Detour) beginCall() *destination {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.destination.calls.Add(1)
	return d.destination
}

func (d *Detour) current() *destination {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.destination
}

// redirect sends clients to another member, or back to this one if to is nil. It returns a
// channel that is closed when the calls to the old destination have ended.
func (d *Detour) redirect(to *grpc.ClientConn) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := newDestination(nil, "")
	if to != nil {
		next = newDestination(to, detourMark)
	}
	return d.replace(next).drained()
}

// replace returns the old destination. The caller holds mu.
func (d *Detour) replace(next *destination) *destination {
	old := d.destination
	d.destination = next
	d.active.Set(health.Bool(next.to != nil))
	old.end()
	return old
}

// drained returns a channel that is closed when the calls to a former destination have ended.
func (dest *destination) drained() <-chan struct{} {
	ended := make(chan struct{})
	go func() {
		dest.calls.Wait()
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
	if before, after, ok := strings.CutLast(method, "/"); ok {
		service, name = strings.TrimPrefix(before, "/"), after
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

// Unary is an interceptor. It comes before the one that repeats lost writes, because the
// member that answers does that.
func (d *Detour) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if d.isForAnotherCluster(ctx) {
		return nil, relay.ErrNotSent
	}
	switch info.FullMethod {
	case etcdserverpb.Maintenance_Defragment_FullMethodName:
		if server, ok := info.Server.(etcdserverpb.MaintenanceServer); ok && d.current().mark != detourMark {
			if st, err := server.Status(ctx, &etcdserverpb.StatusRequest{}); err == nil {
				d.lastStatus.Store(st)
			}
		}
		return d.defragment(ctx, req, handler)
	case etcdserverpb.Maintenance_Status_FullMethodName:
		return d.statusDuringDetour(ctx, req, handler)
	}
	if callKindOf(info.FullMethod) != forwarded || isMarked(ctx) {
		return handler(ctx, req)
	}
	dest := d.beginCall()
	defer dest.calls.Done()
	if !dest.forwards(ctx, info.FullMethod) {
		return handler(ctx, req)
	}
	return relay.Call(d.marked(ctx, dest.mark), dest.to, info.FullMethod, req)
}

// isMarked reports whether a call was forwarded by a member that is being defragmented.
func isMarked(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, detourMark)) > 0
}

// marked returns the context for forwarding a call.
func (d *Detour) marked(ctx context.Context, mark string) context.Context {
	return relay.Context(ctx, mark, "1", clusterMark, d.server().Cluster().ID().String())
}

// isForAnotherCluster reports whether a member of another cluster has forwarded a call. That member still
// knows this address if this master was recovered or restored without it.
func (d *Detour) isForAnotherCluster(ctx context.Context) bool {
	ids, s := metadata.ValueFromIncomingContext(ctx, clusterMark), d.server()
	if len(ids) == 0 {
		return false
	}
	return s == nil || ids[0] != s.Cluster().ID().String()
}

// Stream is the interceptor for streams.
func (d *Detour) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if d.isForAnotherCluster(ss.Context()) {
		return relay.ErrNotSent
	}
	kind := callKindOf(info.FullMethod)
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
		if dest.forwards(ss.Context(), info.FullMethod) {
			handler = func(_ any, ss grpc.ServerStream) error {
				return relay.Stream(d.marked(ss.Context(), dest.mark), ss, dest.to, info.FullMethod)
			}
		}
		return relay.EndWith(dest.ctx)(srv, ss, info, handler)
	}
	dest := d.beginCall()
	defer dest.calls.Done()
	if dest.forwards(ss.Context(), info.FullMethod) {
		return relay.Stream(d.marked(ss.Context(), dest.mark), ss, dest.to, info.FullMethod)
	}
	if info.FullMethod == etcdserverpb.Maintenance_Snapshot_FullMethodName {
		d.snapshots.Add(1)
		defer d.snapshots.Add(-1)
	}
	return handler(srv, ss)
}

// defragment handles each call that starts a defragmentation, whoever makes it.
func (d *Detour) defragment(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	s := d.server()
	if s == nil {
		return handler(ctx, req)
	}
	if !d.busy.CompareAndSwap(false, true) {
		return nil, status.Error(codes.FailedPrecondition, "hactl: this member is being defragmented already")
	}
	defer d.busy.Store(false)
	if s.Leader() == s.MemberID() {
		// Otherwise no lease could be kept alive meanwhile.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), etcdconf.MoveTimeout)
		_, err := election.HandOver(ctx, d.cfg, s)
		cancel()
		if err != nil && !errors.Is(err, election.ErrNoOtherVoter) {
			return nil, status.Errorf(codes.Unavailable, "hactl: the leadership could not be moved first: %v", err)
		}
	}
	to, err := d.helper(ctx, s)
	if err != nil {
		d.cfg.Logger.Warn("no other member serves this one's clients while it is defragmented: they wait", "member", d.cfg.Name, "err", err)
	} else {
		stop, err := d.holdHelper(to)
		if err != nil {
			_ = to.Close()
			return nil, status.Errorf(codes.Unavailable, "hactl: the member that should serve meanwhile: %v", err)
		}
		defer stop()
	}
	err = d.checkFree(ctx)
	if err == nil && ctx.Err() != nil { // the caller has given up
		err = status.FromContextError(ctx.Err()).Err()
	}
	if err != nil {
		if to != nil {
			_ = to.Close()
		}
		return nil, err
	}
	if to == nil {
		return handler(ctx, req)
	}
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
	case <-time.After(drainTimeout):
	}
	locked := time.Now()
	resp, err := handler(ctx, req)
	unlocked := time.Now()
	catchUp(s)
	d.cfg.Logger.Info("another member served this one's clients while it was defragmented", "member", d.cfg.Name,
		"ended", locked.Sub(began), "took", unlocked.Sub(locked), "caughtUp", time.Since(unlocked))
	return resp, err
}

// checkFree returns an error if this member must not be defragmented now: because a snapshot of
// it is being read, which would delay the defragmentation with the database locked; or because
// it answers for another member that is being defragmented.
func (d *Detour) checkFree(ctx context.Context) error {
	if d.snapshots.Load() > 0 {
		return status.Error(codes.FailedPrecondition, "hactl: a snapshot of this member is being read; try again when that is done")
	}
	ctx, cancel := context.WithTimeout(ctx, detourTry) // the other one may have just finished
	defer cancel()
	for d.helping.Load() > 0 {
		if !sleep.For(ctx, 10*time.Millisecond) {
			return status.Error(codes.FailedPrecondition, "hactl: another member is being defragmented, and this one serves its clients; try again when that is done")
		}
	}
	return nil
}

// holdHelper opens an idle stream, which tells the other member that it is needed until stop is
// called.
func (d *Detour) holdHelper(to *grpc.ClientConn) (stop func(), err error) {
	ctx, cancel := context.WithCancel(d.marked(context.Background(), detourMark))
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
func (d *Detour) helper(ctx context.Context, s *etcdserver.EtcdServer) (*grpc.ClientConn, error) {
	if !d.cfg.Uses(config.Detour) {
		return nil, errors.New("the detour is off in the configuration")
	}
	if s.AuthStore().IsAuthEnabled() {
		return nil, errors.New("cannot proxy: etcd authentication is enabled")
	}
	creds := insecure.NewCredentials()
	if d.cfg.ClientTLS.Cert != "" {
		conf, err := d.cfg.ClientTLS.Info().ClientConfig()
		if err != nil {
			return nil, err
		}
		creds = credentials.NewTLS(conf)
	} else if d.cfg.ServerTLS.Cert != "" {
		return nil, errors.New("there is no client certificate for the other members")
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
	err := election.ErrNoOtherVoter
	for range at {
		var conn *grpc.ClientConn
		if conn, err = connect(at, creds); err != nil {
			return nil, err
		}
		// The linearizable read also ensures that the other member has everything that this one
		// has answered.
		if err = d.tryHelper(ctx, conn, detourMark); err == nil {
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

func (d *Detour) tryHelper(ctx context.Context, conn *grpc.ClientConn, mark string) error {
	ctx, cancel := context.WithTimeout(ctx, max(detourTry, d.cfg.Election)) // a slow network has a longer election timeout
	defer cancel()
	resp, err := etcdserverpb.NewKVClient(conn).Range(d.marked(ctx, mark), &etcdserverpb.RangeRequest{Key: []byte("hactl"), CountOnly: true})
	if err == nil && resp.GetHeader().GetClusterId() != uint64(d.server().Cluster().ID()) { // older releases ignore clusterMark
		return errors.New("the other member belongs to another cluster")
	}
	return err
}

// statusDuringDetour answers questions for the status of a member that is being defragmented,
// without its database. The member still votes, and should not seem to be lost.
func (d *Detour) statusDuringDetour(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	s, last := d.server(), d.lastStatus.Load()
	if d.current().mark != detourMark || s == nil || last == nil {
		return handler(ctx, req)
	}
	current := proto.CloneOf(last)
	current.Leader, current.RaftTerm = uint64(s.Leader()), s.Term()
	current.RaftIndex, current.RaftAppliedIndex = s.CommittedIndex(), s.AppliedIndex()
	return current, nil
}
