package standin_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// withStandIn starts three masters with TLS, and returns the first, which has a stand-in, and its layout.
func withStandIn(t *testing.T) (*membertest.Master, layout.Layout) {
	t.Helper()
	ms, ls, _ := membertest.TLSMasters(t, 3)
	membertest.StartAll(ms)
	membertest.StandIn(t, ms[0], ls[0], ms)
	ms[0].WaitServes()
	return ms[0], ls[0]
}

// An API server works on while its own member is stopped, gone, and back.
func TestAnotherMemberStandsIn(t *testing.T) {
	t.Parallel()
	m, l := withStandIn(t)
	ctx := membertest.Within(t)
	cl := localClient(t, m, m.Cfg.ClientTLS)
	answeredBy := func(want bool, who string) {
		t.Helper()
		testwait.For(t, who+" to answer", membertest.Patience, func() error {
			resp, err := cl.Get(ctx, "/registry/a")
			if err != nil {
				return err
			}
			if own := wire.ID(resp.Header.MemberId) == membertest.MemberID(t, m); own != want {
				return fmt.Errorf("the own member answers: %v", own)
			}
			return nil
		})
		stream, err := cl.GetStream(ctx, "/registry/", clientv3.WithPrefix())
		if err == nil {
			first := <-stream
			err = first.Err()
		}
		if status.Code(err) != codes.Unimplemented { // with which an API server falls back to pages
			t.Errorf("%s streams a list, which no client would repeat: %v", who, err)
		}
	}
	seen := cl.Watch(clientv3.WithRequireLeader(ctx), "/registry/a", clientv3.WithCreatedNotify())
	<-seen
	n := 0
	write := func() {
		t.Helper()
		n++
		value := fmt.Sprint(n)
		if _, err := cl.Put(ctx, "/registry/a", value); err != nil {
			t.Fatalf("write %d: %v", n, err)
		}
		membertest.WantEvent(t, seen, value)
	}
	answeredBy(true, "the own member")
	write()
	for range 2 {
		membertest.StopEach(m)
		write()
		answeredBy(false, "another member")
		m.Start()
		write()
		answeredBy(true, "the own member")
		write()
	}

	// hactl's own client may not use the way of the API server.
	membertest.StopEach(m)
	other := localClient(t, m, etcdconf.ClientFiles(l))
	if _, err := other.Get(ctx, "/registry/a"); err == nil || !strings.Contains(err.Error(), "only for the master's API server") {
		t.Errorf("another client: %v", err)
	}
}

// localClient returns a client with the certificate in f at the address for m's API server.
func localClient(t *testing.T, m *membertest.Master, f etcdconf.TLSFiles) *clientv3.Client {
	t.Helper()
	conf := must.Get(pki.ClientTLS(pki.Files{Cert: f.Cert, Key: f.Key, CA: f.CA}))(t)
	cl := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{"https://" + m.Cfg.LocalAddress}, TLS: conf, Logger: zap.NewNop()}))(t)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// Any program on the machine can begin handshakes and never end them. The API server is served all
// the same, by the member and in its place.
func TestUnfinishedHandshakesKeepNobodyAway(t *testing.T) {
	t.Parallel()
	m, _ := withStandIn(t)
	for _, who := range []string{"the member", "another member"} {
		for range 50 {
			c := must.Get(net.Dial("tcp", m.Cfg.LocalAddress))(t)
			defer c.Close()
			must.Get(c.Write([]byte{22}))(t) // how a TLS handshake begins
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if _, err := localClient(t, m, m.Cfg.ClientTLS).Get(ctx, "/registry/a"); err != nil {
			t.Errorf("through %s: %v", who, err)
		}
		cancel()
		if who == "the member" {
			membertest.StopEach(m)
		}
	}
}

// A client that connects and says nothing keeps neither the member nor the stand-in from ending.
func TestASilentClientIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	m, _ := withStandIn(t)
	connect := func() {
		t.Helper()
		c := must.Get(net.Dial("tcp", m.Cfg.LocalAddress))(t)
		t.Cleanup(func() { _ = c.Close() })
	}
	connect()
	membertest.StopEach(m)
	connect()
}

// An API server has more than a hundred connections. When the member is killed, all of them are
// made again simultaneously, while the kernel still closes the others. None may be refused or reset,
// because its client would then wait for a second.
func TestNoConnectionIsRefusedAfterAKill(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	ms[0].Cfg.LocalAddress = membertest.LocalAddress(ms[0])
	own := membertest.StartProcess(t, ms[0], ms)
	for _, m := range ms[1:] {
		m.WriteIntent(ms)
		m.Start()
	}
	membertest.StandIn(t, ms[0], layout.Layout{}, ms)
	ms[0].WaitServes()

	const clients = 150
	failures := make(chan string, clients)
	ctx, cancel := context.WithCancel(membertest.Within(t))
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var conns []*grpc.ClientConn
	for range clients {
		conn := must.Get(grpc.NewClient("passthrough:///"+ms[0].Cfg.LocalAddress, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
		defer conn.Close()
		conns = append(conns, conn)
		running.Go(func() {
			for state := conn.GetState(); conn.WaitForStateChange(ctx, state); {
				switch state = conn.GetState(); state {
				case connectivity.Idle:
					conn.Connect()
				case connectivity.TransientFailure:
					select {
					case failures <- "refused or reset":
					default:
					}
				}
			}
		})
	}
	everyoneReads := func() {
		t.Helper()
		for i, conn := range conns {
			for {
				_, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("k")}, grpc.WaitForReady(true))
				if err == nil {
					break
				}
				if status.Code(err) != codes.Unavailable { // this one was sent before the client noticed the end
					t.Fatalf("client %d: %v", i, err)
				}
			}
		}
	}
	kill := func() {
		t.Helper()
		must.Do(t, own.Cmd.Process.Kill())
		own.Wait()
	}
	comeBack := func() {
		t.Helper()
		own = membertest.RunProcess(t, ms[0])
		ms[0].WaitServes()
	}
	// Those that are just connecting to the member when it is killed would fail.
	everyoneIsBack := func() {
		t.Helper()
		id := membertest.MemberID(t, ms[0])
		for i, conn := range conns {
			testwait.For(t, fmt.Sprintf("client %d to be back at the member", i), membertest.Patience, func() error {
				resp, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("k")}, grpc.WaitForReady(true))
				if err == nil && wire.ID(resp.GetHeader().GetMemberId()) != id {
					err = errors.New("another member answers")
				}
				return err
			})
		}
	}
	everyoneReads()
	for range 3 {
		kill()
		everyoneReads()
		comeBack()
		everyoneReads()
		everyoneIsBack()
	}
	if n := len(failures); n > 0 {
		t.Errorf("%d connections failed", n)
	}
	// If it is gone again while its clients come back, those that are just connecting to it fail. The
	// others come back group by group, and reach another member meanwhile.
	kill()
	everyoneReads()
	comeBack()
	kill()
	everyoneReads()
	if n := len(failures); n > clients/2 {
		t.Errorf("%d connections failed after the member was back for a moment", n)
	}
}

// A member of another cluster, such as one from before a restore, never answers.
func TestNobodyOfAnotherClusterStandsIn(t *testing.T) {
	t.Parallel()
	mine, others := membertest.NewMasters(t, 1), membertest.NewMasters(t, 1)
	mine[0].Cfg.LocalAddress = membertest.LocalAddress(mine[0])
	membertest.StartAll(mine)
	membertest.StartAll(others)
	membertest.StandIn(t, mine[0], layout.Layout{}, append(others, mine...))
	membertest.StopEach(mine[0])
	cl := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{"http://" + mine[0].Cfg.LocalAddress}, Logger: zap.NewNop()}))(t)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, err := cl.Put(ctx, "k", "v"); err == nil {
		t.Error("a write went into another cluster")
	}
	if resp, err := others[0].Client().Get(membertest.Within(t), "k"); err != nil || resp.Count > 0 {
		t.Errorf("the other cluster has %v, %v", resp, err)
	}
}
