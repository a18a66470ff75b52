package repeat

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestWhatIsWrittenAgain(t *testing.T) {
	t.Parallel()
	elsewhere := membertest.PutIf("a", 7)
	elsewhere.Success[0].GetRequestPut().Key = []byte("b")
	unless := membertest.PutIf("a", 7)
	unless.Failure = unless.Success
	area := membertest.PutIf("a", 7)
	area.Success[0].Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("b")}}
	newer := membertest.PutIf("a", 7)
	newer.Compare[0].Result = pb.Compare_GREATER
	absent := membertest.PutIf("a", 0)
	absent.Success[0].Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}}
	for name, c := range map[string]struct {
		req  any
		want kind
	}{
		"a new value for a revision":         {membertest.PutIf("a", 7), kindUpdate},
		"a new key":                          {membertest.PutIf("a", 0), kindCreate},
		"a lease":                            {&pb.LeaseGrantRequest{TTL: 60}, kindGrant},
		"a lease of a given name":            {&pb.LeaseGrantRequest{TTL: 60, ID: 5}, kindOther},
		"another key than the one compared":  {elsewhere, kindOther},
		"something to do when it is refused": {unless, kindOther},
		"the end of what is not there":       {absent, kindOther},
		"a range":                            {area, kindOther},
		"any later revision":                 {newer, kindOther},
		"whatever is there":                  {&pb.PutRequest{Key: []byte("a")}, kindOther},
		"the end of whatever is there":       {&pb.DeleteRangeRequest{Key: []byte("a")}, kindOther},
	} {
		if got := kindOf(c.req); got != c.want {
			t.Errorf("%s: kind %d, want %d", name, got, c.want)
		}
	}
}

// fakeRaft is a raftView for tests.
type fakeRaft struct {
	mu     sync.Mutex
	lead   uint64
	notify chan struct{}
	read   func(context.Context) error // a linearizable read; nil: it succeeds immediately
}

func (f *fakeRaft) Lead() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lead
}

func (f *fakeRaft) LeaderChangedNotify() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.notify
}

func (f *fakeRaft) LinearizableReadNotify(ctx context.Context) error {
	if f.read == nil {
		return nil
	}
	return f.read(ctx)
}

// elect sets the leader and the term. Like etcd it notifies only if there is a leader.
func (f *fakeRaft) elect(lead uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lead = lead
	close(f.notify)
	f.notify = make(chan struct{})
}

// store has the key that is written and this member's fence. Others write to it, too.
type store struct {
	mu               sync.Mutex
	chance           *rand.Rand
	key, fence, last int64 // revisions; 0: there is no such key
	written          int64 // the last revision at which the key was written
	done             int   // how often our write took effect
}

func (s *store) draw(n int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(s.chance.IntN(n)) * time.Millisecond
}

// others makes others write or delete the key.
func (s *store) others() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	if s.key = 0; s.chance.IntN(2) == 0 {
		s.key, s.written = s.last, s.last
	}
}

// disturb makes another lost write move the fence, or somebody delete it together with the key.
func (s *store) disturb() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	if s.fence = s.last; s.chance.IntN(2) == 0 {
		s.fence, s.key = 0, 0
	}
}

func (s *store) apply(txn *pb.TxnRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if txn.Compare[0].GetModRevision() != s.key || len(txn.Compare) > 1 && txn.Compare[1].GetModRevision() != s.fence {
		return false
	}
	s.last++
	s.key, s.written = s.last, s.last
	s.done++
	return true
}

func (s *store) times() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.done
}

func (s *store) behind(txn *pb.TxnRequest) (*pb.TxnRequest, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &pb.TxnRequest{Compare: append(slices.Clone(txn.Compare), &pb.Compare{TargetUnion: &pb.Compare_ModRevision{ModRevision: s.fence}})}, s.fence
}

func (s *store) moved(from int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fence != from
}

func (s *store) revision() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

func (s *store) existed(_ *pb.TxnRequest, since int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.written > since
}

func (s *store) move(_ context.Context, from int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fence == from {
		s.last++
		s.fence = s.last
	}
	return nil
}

// lostWrites simulates, many times, what may happen to a write while the leader changes. The
// first proposal is lost, or takes effect before the next leader's first entry or, if the old
// leader is alive, at any later time. Others write and delete the same key, and the
// fence. It returns the first wrong answer.
func lostWrites(t *testing.T, runs uint64, mutate func(*repeater)) string {
	for seed := range runs {
		wrong := ""
		synctest.Test(t, func(t *testing.T) { wrong = lostWrite(t, rand.New(rand.NewPCG(seed, 1)), mutate) })
		if wrong != "" {
			return fmt.Sprintf("seed %d: %s", seed, wrong)
		}
	}
	return ""
}

func lostWrite(t *testing.T, chance *rand.Rand, mutate func(*repeater)) string {
	const old, next = 2, 3
	s := &store{chance: chance, key: 7, last: 7}
	dies, creates := s.draw(2) == 0, s.draw(2) == 0
	if creates {
		s.key = 0
	}
	revision := s.key // as our client knows it
	elected, settled := s.draw(50)+time.Millisecond, s.draw(20)
	began := time.Now()
	r := &fakeRaft{lead: old, notify: make(chan struct{}), read: func(context.Context) error {
		time.Sleep(time.Until(began.Add(elected + settled)))
		return nil
	}}
	time.AfterFunc(elected, func() { r.elect(next) })
	for range s.draw(4) / time.Millisecond {
		time.AfterFunc(s.draw(150), s.others)
	}
	for range s.draw(3) / time.Millisecond {
		time.AfterFunc(s.draw(200), s.disturb)
	}
	var first sync.Once
	handler := func(ctx context.Context, req any) (any, error) {
		fate, delay := -1, s.draw(5)
		first.Do(func() { fate = int(s.draw(5) / time.Millisecond) })
		switch {
		case fate == 0: // lost
			time.Sleep(7 * time.Second)
			return nil, ErrOutcomeUnknown
		case fate == 1:
			time.Sleep(s.draw(100)) // perhaps until after the next attempt
			return nil, status.Error(codes.Unknown, raft.ErrProposalDropped.Error())
		case fate == 2 && !dies: // it is delayed in the old leader
			delay = elected + settled + s.draw(300)
		case fate >= 2:
			delay = s.draw(int((elected + settled) / time.Millisecond))
		}
		time.Sleep(delay) // it takes effect whether or not somebody is still waiting
		done := s.apply(req.(*pb.TxnRequest))
		if time.Sleep(s.draw(5)); s.draw(3) == 0 { // until its answer arrives, on a quiet machine or a busy one
			time.Sleep(s.draw(700))
		}
		return &pb.TxnResponse{Succeeded: done}, ctx.Err()
	}
	g := newRepeater(r, s, func(time.Duration) {})
	mutate(g)
	resp, err := g.do(t.Context(), membertest.PutIf("a", revision), handler)
	before := s.times()
	s.others() // others continue from the result
	time.Sleep(10 * time.Second)
	done := s.times()
	switch {
	case done > 1 || done > before && before > 0:
		return fmt.Sprintf("it was done %d times", done)
	case err != nil:
		return ""
	case resp.(*pb.TxnResponse).Succeeded && before != 1:
		return fmt.Sprintf("reported as done, but took effect %d times", before)
	case !resp.(*pb.TxnResponse).Succeeded && done != 0:
		return "reported as refused, but took effect"
	}
	return ""
}

// openFence is a fence that, once it exists, only pretends to have been moved.
type openFence struct{ fence }

func (f openFence) move(ctx context.Context, _ int64) error { return f.fence.move(ctx, 0) }

// forgetfulFence does not know that a key was created and deleted again.
type forgetfulFence struct{ fence }

func (forgetfulFence) existed(*pb.TxnRequest, int64) bool { return false }

// absentFence pretends that its absence is a revision like any other.
type absentFence struct{ fence }

func (f absentFence) behind(txn *pb.TxnRequest) (*pb.TxnRequest, int64) {
	fenced, at := f.fence.behind(txn)
	return fenced, at + 1
}

func (f absentFence) move(ctx context.Context, from int64) error { return f.fence.move(ctx, from-1) }

func (f absentFence) moved(from int64) bool { return f.fence.moved(from - 1) }

func TestALostWriteIsDoneOnce(t *testing.T) {
	if wrong := lostWrites(t, 2000, func(*repeater) {}); wrong != "" {
		t.Error(wrong)
	}
	for name, mutate := range map[string]func(*repeater){
		"a refusal is certain although it was proposed twice": func(g *repeater) { g.certain = func(_ *pending, a reply) reply { return a } },
		"what is late is not kept out":                        func(g *repeater) { g.fence = openFence{g.fence} },
		"a key that is gone was never created":                func(g *repeater) { g.fence = forgetfulFence{g.fence} },
		"a fence that does not exist is trusted":              func(g *repeater) { g.fence = absentFence{g.fence} },
	} {
		if lostWrites(t, 2000, mutate) == "" {
			t.Errorf("a mutant is not noticed: %s", name)
		}
	}
}

// An error such as "lease not found" says that nothing was written, which may be wrong after an
// attempt with an unknown result.
func TestNoAnswerHidesAnUnknownResult(t *testing.T) {
	t.Parallel()
	var (
		done     = reply{resp: &pb.TxnResponse{Succeeded: true}}
		refused  = reply{resp: &pb.TxnResponse{}}
		rejected = reply{err: rpctypes.ErrGRPCLeaseNotFound}
		timeout  = reply{err: rpctypes.ErrGRPCTimeout}
		unknown  = reply{err: ErrOutcomeUnknown}
	)
	for i, c := range []struct {
		answers []reply
		want    reply
	}{
		{[]reply{rejected}, rejected},
		{[]reply{refused, rejected}, rejected},
		{[]reply{refused, refused}, refused},
		{[]reply{timeout, done}, done},
		{[]reply{timeout, rejected}, unknown},
		{[]reply{timeout, refused}, unknown},
		{[]reply{timeout, refused, refused}, unknown},
	} {
		w := &pending{answers: make(chan reply, maxTries), open: len(c.answers) - 1}
		for _, a := range c.answers[1:] {
			w.answers <- a
		}
		if got := w.certain(c.answers[0]); got != c.want {
			t.Errorf("case %d: %v, want %v", i, got, c.want)
		}
	}
}

func TestAFenceThatHasMovedUnnoticedIsNotWrittenAgain(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	f := newFence(m.Server())
	late, err := m.Client().Put(t.Context(), string(f.key), "")
	if err == nil {
		err = f.move(t.Context(), 0)
	}
	if _, at := f.behind(membertest.PutIf("new", 0)); err != nil || at != late.Header.Revision {
		t.Errorf("the fence is at %d after %v (%v)", at, late, err)
	}
}

func TestAKeyIsKnownToHaveExisted(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	cl, f := m.Client(), newFence(m.Server())
	do := func(ops ...clientv3.Op) {
		t.Helper()
		for _, op := range ops {
			must.Get(cl.Do(t.Context(), op))(t)
		}
	}
	do(clientv3.OpPut("before", ""), clientv3.OpDelete("before"))
	since := f.revision()
	do(clientv3.OpPut("gone", ""), clientv3.OpDelete("gone"), clientv3.OpPut("there", ""))
	for key, want := range map[string]bool{"before": false, "never": false, "gone": true, "there": true} {
		if got := f.existed(membertest.PutIf(key, 0), since); got != want {
			t.Errorf("%s: existed is %v", key, got)
		}
	}
	now, err := cl.Get(t.Context(), "there")
	if err == nil {
		_, err = cl.Compact(t.Context(), now.Header.Revision)
	}
	if err != nil || !f.existed(membertest.PutIf("gone", 0), since) {
		t.Errorf("after a compaction, a key is known not to have existed (%v)", err)
	}
}

func TestKeysAreCreatedAlthoughTheFenceWasDeleted(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	cl := m.Client()
	must.Get(pb.NewKVClient(cl.ActiveConnection()).Txn(t.Context(), membertest.PutIf("first", 0)))(t) // writes the fence
	if r, err := cl.Delete(t.Context(), layout.KeyFences, clientv3.WithPrefix()); err != nil || r.Deleted != 1 {
		t.Fatal(r, err)
	}
	if r, err := pb.NewKVClient(cl.ActiveConnection()).Txn(t.Context(), membertest.PutIf("new", 0)); err != nil || !r.Succeeded {
		t.Errorf("a new key: %v, %v", r, err)
	}
}

func TestIsWrite(t *testing.T) {
	for method, want := range map[string]bool{
		"/etcdserverpb.KV/Put": true, "/etcdserverpb.KV/Txn": true, "/etcdserverpb.KV/DeleteRange": true,
		"/etcdserverpb.KV/Range": false, "/etcdserverpb.Lease/LeaseGrant": true, "/etcdserverpb.Maintenance/Status": false,
	} {
		if isWrite(method) != want {
			t.Errorf("isWrite(%s) = %v", method, !want)
		}
	}
}

// The first proposal is refused, perhaps because the second has taken effect, and the second times out
// with a code after which the client would send the write once more.
func TestARepeatedWriteIsNotRepeatedByItsClient(t *testing.T) {
	t.Parallel()
	r := &fakeRaft{lead: 2, notify: make(chan struct{})}
	g := newRepeater(r, &store{}, func(time.Duration) {})
	repeated, refused := make(chan struct{}), make(chan struct{})
	g.certain = func(w *pending, a reply) reply {
		close(refused)
		return w.certain(a)
	}
	var attempts atomic.Int32
	_, err := g.do(t.Context(), membertest.PutIf("a", 7), func(context.Context, any) (any, error) {
		if attempts.Add(1) == 1 {
			r.elect(3)
			<-repeated
			return &pb.TxnResponse{}, nil
		}
		close(repeated)
		<-refused
		return nil, context.DeadlineExceeded
	})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("the client gets %v", err)
	}
}
