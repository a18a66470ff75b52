package relay

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/test/must"
)

// member counts its calls. The first one ends with the error of first; all others succeed.
type member struct {
	etcdserverpb.UnimplementedKVServer
	calls atomic.Int32
	first func(context.Context) error
}

func (m *member) call(ctx context.Context) error {
	if m.calls.Add(1) == 1 {
		return m.first(ctx)
	}
	return nil
}

func (m *member) Txn(ctx context.Context, _ *etcdserverpb.TxnRequest) (*etcdserverpb.TxnResponse, error) {
	return &etcdserverpb.TxnResponse{}, m.call(ctx)
}

func (m *member) Range(ctx context.Context, _ *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	return &etcdserverpb.RangeResponse{}, m.call(ctx)
}

// serve runs s until the end of the test, and returns its address.
func serve(t *testing.T, s *grpc.Server) string {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = s.Serve(ln) }()
	t.Cleanup(s.Stop)
	return ln.Addr().String()
}

// relays are the ways to pass a call on. Each returns a server that calls to for each call's connection.
var relays = map[string]func(to func() *grpc.ClientConn) *grpc.Server{
	"Call": func(to func() *grpc.ClientConn) *grpc.Server {
		s := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			return Call(Context(ctx), to(), info.FullMethod, req)
		}))
		etcdserverpb.RegisterKVServer(s, etcdserverpb.UnimplementedKVServer{})
		return s
	},
	"Stream": func(to func() *grpc.ClientConn) *grpc.Server { return streaming(Stream, to) },
	"StreamRaw": func(to func() *grpc.ClientConn) *grpc.Server {
		return streaming(StreamRaw, to, grpc.ForceServerCodecV2(RawCodec{}))
	},
}

func streaming(pass func(context.Context, grpc.ServerStream, *grpc.ClientConn, string) error, to func() *grpc.ClientConn, options ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(options, grpc.UnknownServiceHandler(func(_ any, ss grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(ss)
		return pass(Context(ss.Context()), ss, to(), method)
	}))...)
}

// path is etcd's client, a relay and a member.
type path struct {
	client *clientv3.Client
	member *member
	server *grpc.Server                    // the member's
	conn   atomic.Pointer[grpc.ClientConn] // the relay's last connection to the member
}

// newPath returns a path whose member ends its first call with the error of first.
func newPath(t *testing.T, relay func(func() *grpc.ClientConn) *grpc.Server, first func(context.Context, *path) error) *path {
	t.Helper()
	p := &path{server: grpc.NewServer()}
	p.member = &member{first: func(ctx context.Context) error { return first(ctx, p) }}
	etcdserverpb.RegisterKVServer(p.server, p.member)
	address := serve(t, p.server)
	front := serve(t, relay(func() *grpc.ClientConn {
		conn, err := grpc.NewClient("passthrough:///"+address, Options(insecure.NewCredentials())...)
		if err != nil {
			t.Error(err)
		}
		context.AfterFunc(t.Context(), func() { _ = conn.Close() })
		p.conn.Store(conn)
		return conn
	}))
	p.client = must.Get(clientv3.New(clientv3.Config{Endpoints: []string{front}, Logger: zap.NewNop()}))(t)
	t.Cleanup(func() { _ = p.client.Close() })
	return p
}

func closeConnection(ctx context.Context, p *path) error {
	_ = p.conn.Load().Close()
	<-ctx.Done()
	return ctx.Err()
}

// However a write ends after the member has got it, etcd's client does not send it again.
func TestARelayedWriteIsNeverRepeated(t *testing.T) {
	ends := map[string]func(context.Context, *path) error{
		"the relay closes its connection": closeConnection,
		"the member stops": func(ctx context.Context, p *path) error {
			go p.server.Stop()
			<-ctx.Done()
			return ctx.Err()
		},
	}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		ends[code.String()] = func(context.Context, *path) error { return status.Error(code, "after the write") }
	}
	for name, relay := range relays {
		for how, end := range ends {
			t.Run(name+"/"+how, func(t *testing.T) {
				p := newPath(t, relay, end)
				_, err := p.client.Txn(t.Context()).Then(clientv3.OpPut("k", "v")).Commit()
				if n := p.member.calls.Load(); n != 1 || err == nil {
					t.Errorf("the member got the write %d times, and the client %v", n, err)
				}
			})
		}
	}
}

func TestARelayedReadIsRepeated(t *testing.T) {
	for name, relay := range relays {
		if _, err := newPath(t, relay, closeConnection).client.Get(t.Context(), "k"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAfterSendingKnowsErrorsOfContexts(t *testing.T) {
	for _, err := range []error{context.Canceled, context.DeadlineExceeded} {
		if got := status.Code(AfterSending(err)); got != codes.Unavailable {
			t.Errorf("%v leaves as %v", err, got)
		}
	}
}
