//go:build lab

package masters

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/test/acceptance"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// The steps of test/acceptance/README.md on systemd hosts. Each command goes through the next host's front door.
func TestAcceptanceThroughEachFrontDoor(t *testing.T) {
	m := shared(t)
	cfg := acceptance.Config{Kubectl: filepath.Join("..", "..", "bin", "kube", "kubectl"), Kubeconfig: m.kubeconfig(t), EtcdGet: m.etcdGet(t, "m1")}
	cfg.KWOK, cfg.KWOKStages = kwok(t)
	t.Run("steps", func(t *testing.T) { acceptance.Run(t, cfg) })
	m.healthy(t, three...)
}

// kwok builds KWOK unless that was done before.
func kwok(t *testing.T) (program, stages string) {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), programs.KWOK)
	must.Do(t, err)
	return filepath.Join(dir, "kwok"), filepath.Join(dir, "kwok-stages")
}

var serverLine = regexp.MustCompile(`server: \S+`)

// kubeconfig returns an administrator's kubeconfig for programs on this machine.
func (m *masters) kubeconfig(t *testing.T) string {
	t.Helper()
	text := serverLine.ReplaceAll(m.read(t, "m1", "/etc/kubernetes/admin.conf"), []byte("server: https://"+m.forward(t)))
	file := filepath.Join(t.TempDir(), "admin.conf")
	must.Do(t, os.WriteFile(file, text, 0o600))
	return file
}

func (m *masters) read(t *testing.T, host, path string) []byte {
	t.Helper()
	h := must.Get(m.Named(host))(t)
	return must.Get(h.ReadFile(t.Context(), path))(t)
}

// forward returns a loopback address that leads to the three front doors in turn.
func (m *masters) forward(t *testing.T) string {
	t.Helper()
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context())) // cleanup functions use it too
	var conns sync.WaitGroup
	conns.Go(func() {
		for i := 0; ; i++ {
			client, err := l.Accept()
			if err != nil {
				return
			}
			conns.Go(func() { m.carry(ctx, client, three[i%3]+":6443") })
		}
	})
	t.Cleanup(func() {
		cancel()
		_ = l.Close()
		conns.Wait()
	})
	return l.Addr().String()
}

// carry copies data in both directions until one side closes or ctx ends.
func (m *masters) carry(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := m.DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() {
		_ = client.Close()
		_ = server.Close()
	})
	defer stop()
	var both sync.WaitGroup
	for _, way := range [][2]net.Conn{{client, server}, {server, client}} {
		both.Go(func() {
			_, _ = io.Copy(way[1], way[0])
			if half, ok := way[1].(*net.TCPConn); ok {
				_ = half.CloseWrite()
			}
		})
	}
	both.Wait()
}

// etcdClient returns a client of a host's member, with that host's certificate.
func (m *masters) etcdClient(t *testing.T, host string) *clientv3.Client {
	t.Helper()
	const dir = "/etc/kubernetes/pki/etcd/"
	cert := must.Get(tls.X509KeyPair(m.read(t, host, dir+"healthcheck-client.crt"), m.read(t, host, dir+"healthcheck-client.key")))(t)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(m.read(t, host, dir+"ca.crt"))
	h := must.Get(m.Named(host))(t)
	cl := must.Get(clientv3.New(clientv3.Config{
		Endpoints: []string{fmt.Sprintf("https://%s:2379", h.Address())}, Logger: zap.NewNop(),
		TLS: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13},
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return m.DialContext(ctx, "tcp", address)
		})},
	}))(t)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// etcdGet returns a func that reads from etcd directly, without an API server.
func (m *masters) etcdGet(t *testing.T, host string) func(context.Context, string) ([]byte, error) {
	cl := m.etcdClient(t, host)
	return func(ctx context.Context, key string) ([]byte, error) {
		r, err := cl.Get(ctx, key)
		if err != nil || len(r.Kvs) == 0 {
			return nil, err
		}
		return r.Kvs[0].Value, nil
	}
}
