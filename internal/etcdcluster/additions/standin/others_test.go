package standin

import (
	"context"
	"net"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/test/must"
)

// slow is a member whose transactions end when the test says so.
type slow struct {
	member
	began, end chan struct{}
}

func (m slow) Txn(context.Context, *etcdserverpb.TxnRequest) (*etcdserverpb.TxnResponse, error) {
	close(m.began)
	<-m.end
	return &etcdserverpb.TxnResponse{}, nil
}

func waitState(ctx context.Context, t *testing.T, conn *grpc.ClientConn, want func(connectivity.State) bool) {
	t.Helper()
	for state := conn.GetState(); !want(state); state = conn.GetState() {
		if !conn.WaitForStateChange(ctx, state) {
			t.Fatalf("the connection stays %v", state)
		}
	}
}

// The member that stands in stops gracefully during a call. The call gets its answer, and then the old
// connection is closed: not the new one, which does not even exist if nobody else answers.
func TestOnlyTheOldConnectionIsClosed(t *testing.T) {
	for name, next := range map[string]member{"another one answers": {cluster: 1}, "nobody answers": {cluster: 2}} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
			first, server := slow{member{cluster: 1}, make(chan struct{}), make(chan struct{})}, grpc.NewServer()
			etcdserverpb.RegisterKVServer(server, first)
			go func() { _ = server.Serve(ln) }()
			defer server.Stop()
			s := &others{cfg: &Config{Others: []string{ln.Addr().String()}, Logger: logging.Discard(), Cluster: func() (uint64, error) { return 1, nil }}}
			defer s.forget()
			old := must.Get(s.find(ctx))(t)
			answered := make(chan error, 1)
			go func() {
				defer old.calls.Done()
				_, err := etcdserverpb.NewKVClient(old.conn).Txn(ctx, &etcdserverpb.TxnRequest{})
				answered <- err
			}()
			<-first.began
			go server.GracefulStop()
			waitState(ctx, t, old.conn, func(s connectivity.State) bool { return s != connectivity.Ready })

			s.cfg.Others = []string{next.run(t)}
			now, err := s.find(ctx)
			if (err == nil) != (next.cluster == 1) {
				t.Fatalf("the second search: %v", err)
			}
			close(first.end)
			if err := <-answered; err != nil {
				t.Errorf("the call that was under way: %v", err)
			}
			waitState(ctx, t, old.conn, func(s connectivity.State) bool { return s == connectivity.Shutdown })
			if now != nil && now.conn.GetState() != connectivity.Ready {
				t.Errorf("the new connection is %v", now.conn.GetState())
			}
		})
	}
}
