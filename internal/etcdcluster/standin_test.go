package etcdcluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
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

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/testwait"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/standin"
	"github.com/hactl/hactl/internal/pki"
)

// standIn runs a StandIn for m, which is among ms.
func standIn(t *testing.T, m *master, l layout.Layout, ms []*master) {
	t.Helper()
	cfg := standin.Config{
		Address: m.cfg.LocalAddress, Logger: logging.Discard(),
		Cluster: func() (uint64, error) { return ClusterOf(m.cfg.StateDir) },
		Serves:  func() bool { return Serves(m.cfg.StateDir) },
	}
	for _, o := range ms {
		if o != m {
			u, err := url.Parse(o.cfg.ClientURL)
			if err != nil {
				t.Fatal(err)
			}
			cfg.Others = append(cfg.Others, u.Host)
		}
	}
	if l.Root != "" {
		server, err := pki.ServerTLS(pki.Files{Cert: m.cfg.ServerTLS.Cert, Key: m.cfg.ServerTLS.Key, CA: m.cfg.ServerTLS.CA})
		if err != nil {
			t.Fatal(err)
		}
		cfg.TLS = &standin.TLS{Server: server, Client: func() (*tls.Config, string, error) {
			f := m.cfg.ClientTLS
			conf, err := pki.ClientTLS(pki.Files{Cert: f.Cert, Key: f.Key, CA: f.CA})
			return conf, apiServerClient, err
		}}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- standin.New(cfg).Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// An API server works on while its own member is stopped, gone, and back.
func TestAnotherMemberStandsIn(t *testing.T) {
	t.Parallel()
	ms, ls, _ := tlsMasters(t, 3)
	startAll(ms)
	m := ms[0]
	standIn(t, m, ls[0], ms)
	m.waitServes()
	ctx := within(t)
	cl := localClient(t, m, m.cfg.ClientTLS)
	answeredBy := func(want bool, who string) {
		t.Helper()
		testwait.For(t, who+" to answer", patience, func() error {
			resp, err := cl.Get(ctx, "/registry/a")
			if err != nil {
				return err
			}
			if own := idString(resp.Header.MemberId) == memberID(t, m); own != want {
				return fmt.Errorf("the own member answers: %v", own)
			}
			return nil
		})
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
		wantEvent(t, seen, value)
	}
	answeredBy(true, "the own member")
	write()
	for range 2 {
		if err := m.stopNow(); err != nil {
			t.Fatal(err)
		}
		write()
		answeredBy(false, "another member")
		m.start()
		write()
		answeredBy(true, "the own member")
		write()
	}

	// hactl's own client may not use the way of the API server.
	if err := m.stopNow(); err != nil {
		t.Fatal(err)
	}
	other := localClient(t, m, ClientFiles(ls[0]))
	if _, err := other.Get(ctx, "/registry/a"); err == nil || !strings.Contains(err.Error(), "only for the master's API server") {
		t.Errorf("another client: %v", err)
	}
}

// localClient returns a client with the certificate in f at the address for m's API server.
func localClient(t *testing.T, m *master, f TLSFiles) *clientv3.Client {
	t.Helper()
	conf, err := pki.ClientTLS(pki.Files{Cert: f.Cert, Key: f.Key, CA: f.CA})
	if err != nil {
		t.Fatal(err)
	}
	cl, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + m.cfg.LocalAddress}, TLS: conf, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// Any program on the machine can begin handshakes and never end them. The API server is served all
// the same, by the member and in its place.
func TestUnfinishedHandshakesKeepNobodyAway(t *testing.T) {
	t.Parallel()
	ms, ls, _ := tlsMasters(t, 3)
	startAll(ms)
	m := ms[0]
	standIn(t, m, ls[0], ms)
	m.waitServes()
	for _, who := range []string{"the member", "another member"} {
		for range 50 {
			c, err := net.Dial("tcp", m.cfg.LocalAddress)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := c.Write([]byte{22}); err != nil { // how a TLS handshake begins
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if _, err := localClient(t, m, m.cfg.ClientTLS).Get(ctx, "/registry/a"); err != nil {
			t.Errorf("through %s: %v", who, err)
		}
		cancel()
		if who == "the member" {
			if err := m.stopNow(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A client that connects and says nothing keeps neither the member nor the stand-in from ending.
func TestASilentClientIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	ms, ls, _ := tlsMasters(t, 3)
	startAll(ms)
	m := ms[0]
	standIn(t, m, ls[0], ms)
	m.waitServes()
	connect := func() {
		t.Helper()
		c, err := net.Dial("tcp", m.cfg.LocalAddress)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	connect()
	if err := m.stopNow(); err != nil {
		t.Fatal(err)
	}
	connect()
}

func memberID(t *testing.T, m *master) string {
	t.Helper()
	in, err := ReadIntent(m.cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	return in.MemberID
}

// localAddress returns an address for the API server of a master without TLS. Its port differs from
// those of other tests, whose stand-ins listen on all addresses, too.
func localAddress(m *master) string {
	host := strings.TrimSuffix(strings.TrimPrefix(m.cfg.ClientURL, "http://"), ":2379")
	return config.Default().EtcdLocalAddress(config.Master{Address: host})
}

// waitServes waits until the member answers its API server.
func (m *master) waitServes() {
	m.tb.Helper()
	testwait.For(m.tb, m.cfg.Name+" to answer its API server", patience, func() error {
		if !Serves(m.cfg.StateDir) {
			return errors.New("not yet")
		}
		return nil
	})
}

// An API server has more than a hundred connections. When the member is killed, all of them are
// made again at once, while the kernel still closes the others. None may be refused or reset,
// because its client would then wait for a second.
func TestNoConnectionIsRefusedAfterAKill(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 3)
	ms[0].cfg.LocalAddress = localAddress(ms[0])
	own := startMemberProcess(t, ms[0], ms)
	for _, m := range ms[1:] {
		m.writeIntent(ms)
		m.start()
	}
	standIn(t, ms[0], layout.Layout{}, ms)
	ms[0].waitServes()

	const clients = 150
	failures := make(chan string, clients)
	ctx, cancel := context.WithCancel(within(t))
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var conns []*grpc.ClientConn
	for range clients {
		conn, err := grpc.NewClient("passthrough:///"+ms[0].cfg.LocalAddress, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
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
		if err := own.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		own.wait()
	}
	comeBack := func() {
		t.Helper()
		own = runMemberProcess(t, ms[0])
		ms[0].waitServes()
	}
	// Those that are just connecting to the member when it is killed would fail.
	everyoneIsBack := func() {
		t.Helper()
		id := memberID(t, ms[0])
		for i, conn := range conns {
			testwait.For(t, fmt.Sprintf("client %d to be back at the member", i), patience, func() error {
				resp, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("k")}, grpc.WaitForReady(true))
				if err == nil && idString(resp.GetHeader().GetMemberId()) != id {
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
	mine, others := newMasters(t, 1), newMasters(t, 1)
	mine[0].cfg.LocalAddress = localAddress(mine[0])
	startAll(mine)
	startAll(others)
	standIn(t, mine[0], layout.Layout{}, append(others, mine...))
	if err := mine[0].stopNow(); err != nil {
		t.Fatal(err)
	}
	cl, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + mine[0].cfg.LocalAddress}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, err := cl.Put(ctx, "k", "v"); err == nil {
		t.Error("a write went into another cluster")
	}
	if resp, err := others[0].client().Get(within(t), "k"); err != nil || resp.Count > 0 {
		t.Errorf("the other cluster has %v, %v", resp, err)
	}
}
