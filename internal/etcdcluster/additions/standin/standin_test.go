package standin

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/test/must"
)

// failing is a listener with one client, which then fails.
type failing struct {
	net.Listener
	clients chan net.Conn
}

var errFailed = errors.New("failed")

func (l failing) Accept() (net.Conn, error) {
	if c, ok := <-l.clients; ok {
		return c, nil
	}
	return nil, errFailed
}

func (failing) Close() error { return nil }

// If it cannot accept clients any more, it must not wait for the member before it listens again. Nor
// may it say that the member is back.
func TestItListensAnewWhileTheMemberIsAway(t *testing.T) {
	var said strings.Builder
	s := New(Config{Serves: func() bool { return false }, Logger: slog.New(slog.NewTextHandler(&said, nil))})
	ours, theirs := net.Pipe()
	defer theirs.Close()
	ln := failing{clients: make(chan net.Conn, 1)}
	ln.clients <- ours
	close(ln.clients)
	ended := make(chan error, 1)
	go func() { ended <- s.answer(t.Context(), ln) }()
	select {
	case err := <-ended:
		if !errors.Is(err, errFailed) {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("it still waits for the member")
	}
	if text := said.String(); !strings.Contains(text, "does not run") || strings.Contains(text, "again") {
		t.Errorf("it said %s", text)
	}
}

// member is an etcd member that only says to which cluster it belongs.
type member struct {
	etcdserverpb.UnimplementedKVServer
	cluster uint64
}

func (m member) Range(context.Context, *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	return &etcdserverpb.RangeResponse{Header: &etcdserverpb.ResponseHeader{ClusterId: m.cluster}}, nil
}

// run returns the member's address.
func (m member) run(t *testing.T) string {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	s := grpc.NewServer()
	etcdserverpb.RegisterKVServer(s, m)
	done := make(chan error, 1)
	go func() { done <- s.Serve(ln) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return ln.Addr().String()
}

// Only a member of the machine's own cluster may answer its API server, also after the machine has changed
// to another cluster, which was made of a backup. The test must notice each mistake.
func TestOnlyMembersOfTheSameClusterStandIn(t *testing.T) {
	same := func(cluster uint64) uint64 { return cluster }
	always1 := func(uint64) uint64 { return 1 }
	// wrong returns what is wrong if members say that they belong to another cluster than they do, or the
	// machine is told that it does.
	wrong := func(members, machine func(cluster uint64) uint64) string {
		var own uint64
		among := func(cluster uint64) *others {
			own = 1
			return &others{cfg: &Config{
				Others: []string{member{cluster: members(cluster)}.run(t)}, Logger: logging.Discard(),
				Cluster: func() (uint64, error) { return machine(own), nil },
			}}
		}
		answers := func(s *others) bool {
			o, err := s.find(t.Context())
			if err == nil {
				o.calls.Done()
			}
			return err == nil
		}
		strangers, mates := among(3), among(1)
		defer strangers.forget()
		defer mates.forget()
		if answers(strangers) {
			return "a member of another cluster answers"
		}
		if !answers(mates) {
			return "nobody answers"
		}
		own = 2
		mates.forgetOtherCluster()
		if answers(mates) {
			return "a member of the cluster before answers"
		}
		return ""
	}
	if what := wrong(same, same); what != "" {
		t.Error(what)
	}
	if wrong(always1, same) == "" {
		t.Error("no test notices if the cluster of a member does not matter")
	}
	if wrong(same, always1) == "" {
		t.Error("no test notices if the machine's cluster is only looked up once")
	}
}
