package repeat

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
)

// A write on its way to a leader that dies, or hands over, is lost, and its client would get an
// error only after seven seconds. As soon as this member has applied the first entry of the
// next leader's term, the write can be proposed again, provided that it cannot take effect
// twice (ADR 18).

const (
	// lateAnswer is how long to wait for an answer that should already have come.
	lateAnswer = 500 * time.Millisecond
	// pollPause is the pause between two checks of what the next leader has.
	pollPause = 10 * time.Millisecond
	// maxTries is how often a write is proposed at most.
	maxTries = 8
	// maxDropTime is how long Raft may refuse proposals.
	maxDropTime = 5 * time.Second
)

// ErrOutcomeUnknown is etcd's error for a write that may or may not have taken effect.
var ErrOutcomeUnknown = rpctypes.ErrGRPCTimeoutDueToLeaderFail

// repeater proposes lost writes again.
type repeater struct {
	raft  raftView
	fence fence
	held  func(time.Duration) // called with how long a repeated write took

	certain func(*pending, reply) reply // a field, so that a test can replace it with a broken version
}

// raftView is the part of *etcdserver.EtcdServer that a repeater uses.
type raftView interface {
	Lead() uint64
	LeaderChangedNotify() <-chan struct{}
	// LinearizableReadNotify returns when the member has applied everything that was committed
	// before the call.
	LinearizableReadNotify(context.Context) error
}

func newRepeater(r raftView, f fence, held func(time.Duration)) *repeater {
	return &repeater{raft: r, fence: f, held: held, certain: (*pending).certain}
}

// Interceptor repeats a member's lost writes once it is started. The zero value passes calls through,
// because etcd needs its interceptors before there is a server.
type Interceptor struct{ repeater atomic.Pointer[repeater] }

// Start begins to repeat the writes of s. held is called with the duration of each repeated write.
func (i *Interceptor) Start(s *etcdserver.EtcdServer, held func(time.Duration)) {
	i.repeater.Store(newRepeater(s, newFence(s), held))
}

// Unary is a grpc.UnaryServerInterceptor.
func (i *Interceptor) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if r := i.repeater.Load(); r != nil && isWrite(info.FullMethod) {
		return r.do(ctx, req, handler)
	}
	return handler(ctx, req)
}

// isWrite reports whether calls of method become proposals.
func isWrite(method string) bool {
	switch method[strings.LastIndexByte(method, '/')+1:] {
	case "Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke":
		return true
	default:
		return false
	}
}

// do makes handler propose req, and again if it was lost with a leader.
func (r *repeater) do(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &pending{repeater: r, kind: kindOf(req), answers: make(chan reply, maxTries)}
	for began := time.Now(); ; {
		w.propose(ctx, req, handler)
		a, lost := w.awaitOutcome(ctx)
		if lost {
			if w.mayRepeat(req) {
				continue
			}
			a = w.late()
		}
		switch {
		case dropped(a.err) && time.Since(began) < maxDropTime:
			w.tries--
			w.pause(ctx)
			continue
		case w.fencedOut(a) && w.mayRepeat(req):
			continue
		case w.fencedOut(a):
			a = reply{err: ErrOutcomeUnknown}
		}
		a = r.certain(w, a)
		if w.tries > 1 {
			r.held(time.Since(began))
			a.err = relay.AfterSending(a.err) // or the client would repeat it, too, and without our checks
		}
		return a.resp, a.err
	}
}

// reply is the result of one attempt to write.
type reply struct {
	resp any
	err  error
}

// refused reports whether nothing was written because a key had a different revision.
func (a reply) refused() bool {
	txn, is := a.resp.(*pb.TxnResponse)
	return a.err == nil && is && !txn.Succeeded
}

func (a reply) succeeded() bool { return a.err == nil && !a.refused() }

// dropped reports whether Raft refused the proposal because the leader is just changing.
func dropped(err error) bool {
	return err != nil && status.Convert(err).Message() == raft.ErrProposalDropped.Error()
}

// pending is a write that is under way.
type pending struct {
	*repeater
	kind    kind
	answers chan reply
	tries   int
	open    int // attempts without an answer

	// Of the last attempt:
	leader  uint64          // the leader that got it; 0: there is none, and Raft waits for the next one
	changed <-chan struct{} // closed when there is another leader
	behind  int64           // the fence's revision in the proposal
	since   int64           // the store's revision before it, if it creates a key
}

func (w *pending) propose(ctx context.Context, req any, handler grpc.UnaryHandler) {
	switch w.kind {
	case kindCreate:
		// Earlier attempts have had no effect, and never will (mayRepeat). Their answers would be
		// taken for this one's.
		w.answers, w.open = make(chan reply, 1), 0
		if fenced, at := w.fenced(ctx, req.(*pb.TxnRequest)); at != 0 {
			req, w.behind, w.since = fenced, at, w.fence.revision()
		} else {
			w.kind = kindOther
		}
	case kindGrant:
		req = &pb.LeaseGrantRequest{TTL: req.(*pb.LeaseGrantRequest).TTL} // use a copy, because etcd writes an ID into it
	}
	w.tries++
	w.open++
	w.noteLeader()
	go func(answers chan<- reply) {
		resp, err := handler(ctx, req)
		answers <- reply{resp, err}
	}(w.answers)
}

// fenced returns txn behind the fence, and the fence's revision; 0: it cannot be fenced. A fence that
// does not exist is written first, because its absence would come back if somebody deleted it.
func (w *pending) fenced(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnRequest, int64) {
	fenced, at := w.fence.behind(txn)
	if fenced != nil && at == 0 && w.fence.move(ctx, 0) == nil {
		return w.fence.behind(txn)
	}
	return fenced, at
}

// mayRepeat reports whether req can be proposed again, now that its last attempt is lost or refused
// by the fence. An attempt without an answer may have created its key, which may already be deleted again.
func (w *pending) mayRepeat(req any) bool {
	if w.kind == kindOther || w.tries >= maxTries {
		return false
	}
	return w.kind != kindCreate || w.open == 0 || !w.fence.existed(req.(*pb.TxnRequest), w.since)
}

func (w *pending) noteLeader() { w.changed, w.leader = w.raft.LeaderChangedNotify(), w.raft.Lead() }

// awaitOutcome waits for an answer, or until the leader has changed and this member has applied
// everything that the new one had. Then the write is lost, or so late that it does no harm to
// propose it again, unless its kind is other.
func (w *pending) awaitOutcome(ctx context.Context) (a reply, lost bool) {
	for {
		select {
		case a = <-w.answers:
			w.open--
			return a, false
		case <-w.changed:
		}
		if w.leader != 0 {
			break
		}
		w.noteLeader()
	}
	for {
		applied := make(chan error, 1)
		go func() { applied <- w.raft.LinearizableReadNotify(ctx) }()
		select {
		case a = <-w.answers:
			w.open--
			return a, false
		case err := <-applied:
			if err == nil && w.kind == kindCreate {
				err = w.fence.move(ctx, w.behind)
			}
			if err == nil {
				return reply{}, true
			}
		}
		if a, here := w.within(pollPause); here {
			return a, false
		}
	}
}

// within waits for an answer for d.
func (w *pending) within(d time.Duration) (a reply, here bool) {
	select {
	case a = <-w.answers:
	case <-time.After(d):
		select { // if the whole process was paused, both are ready
		case a = <-w.answers:
		default:
			return a, false
		}
	}
	w.open--
	return a, true
}

// late returns the answer to a write that must not be repeated. If the old leader is alive, it
// may still come.
func (w *pending) late() reply {
	if a, here := w.within(lateAnswer); here {
		return a
	}
	w.open = 0 // nothing more is waited for
	return reply{err: ErrOutcomeUnknown}
}

// fencedOut reports whether the write was refused only because the fence had already been
// moved.
func (w *pending) fencedOut(a reply) bool {
	return w.kind == kindCreate && a.refused() && w.fence.moved(w.behind)
}

// pause waits a moment, or until the leader changes.
func (w *pending) pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-w.changed:
	case <-time.After(pollPause):
	}
}

// certain returns the result of the write, given the first answer a. A success is certain. Any
// other answer is certain only if all attempts before it were refused. Otherwise one of them may
// have succeeded, which its own answer will say.
func (w *pending) certain(a reply) reply {
	unknown := false
	for !a.succeeded() && w.open > 0 {
		unknown = unknown || a.err != nil
		var here bool
		a, here = w.within(lateAnswer)
		if !here {
			return reply{err: ErrOutcomeUnknown}
		}
	}
	if unknown && !a.succeeded() {
		return reply{err: ErrOutcomeUnknown}
	}
	return a
}

// kind says what happens if a write arrives twice.
type kind int

const (
	kindOther  kind = iota // it may take effect twice
	kindUpdate             // it changes only keys with a given revision, so the second one does nothing
	kindCreate             // it also creates keys, which could be created, deleted and created again
	kindGrant              // it grants a lease; at worst there is one too many, which expires
)

func kindOf(req any) kind {
	switch r := req.(type) {
	case *pb.LeaseGrantRequest:
		if r.ID == 0 {
			return kindGrant
		}
	case *pb.TxnRequest:
		return kindOfTxn(r)
	}
	return kindOther
}

func kindOfTxn(r *pb.TxnRequest) kind {
	k := kindUpdate
	for _, op := range r.Success {
		var key []byte
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			continue
		case *pb.RequestOp_RequestPut:
			key = op.RequestPut.Key
		case *pb.RequestOp_RequestDeleteRange:
			if len(op.RequestDeleteRange.RangeEnd) > 0 {
				return kindOther
			}
			key = op.RequestDeleteRange.Key
		default:
			return kindOther
		}
		i := slices.IndexFunc(r.Compare, func(c *pb.Compare) bool { return asksRevision(c) && string(c.Key) == string(key) })
		switch {
		case i < 0:
			return kindOther
		case r.Compare[i].GetModRevision() != 0:
		case op.GetRequestPut() == nil:
			return kindOther // it deletes what does not exist, which leaves no trace
		default:
			k = kindCreate
		}
	}
	if slices.ContainsFunc(r.Failure, func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil }) {
		return kindOther
	}
	return k
}

// asksRevision reports whether c requires that one key has a certain revision.
func asksRevision(c *pb.Compare) bool {
	return c.Target == pb.Compare_MOD && c.Result == pb.Compare_EQUAL && len(c.RangeEnd) == 0
}
