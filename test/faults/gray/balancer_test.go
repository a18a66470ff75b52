//go:build faults

package gray

import (
	"context"
	"crypto/x509"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const patience = time.Minute

// balancer has three backends, which are named after their hosts.
type balancer struct {
	*lb.Balancer
	hosts []string
	log   testwait.Log
}

func newBalancer(t *testing.T) *balancer {
	b, roots := &balancer{}, x509.NewCertPool()
	var backends []lb.Backend
	for range 3 {
		host := etcdtest.Address(t)
		server := &httptest.Server{
			Listener: must.Get(net.Listen("tcp", host+":0"))(t),
			Config:   &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ErrorLog: log.New(io.Discard, "", 0)},
		}
		server.StartTLS()
		t.Cleanup(server.Close)
		roots.AddCert(server.Certificate())
		b.hosts, backends = append(b.hosts, host), append(backends, lb.Backend{Name: host, Address: server.Listener.Addr().String()})
	}
	front := must.Get(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))(t)
	defer front.Close()
	b.Balancer = must.Get(lb.New(lb.Config{
		Listeners: []*os.File{must.Get(front.File())(t)}, Source: lb.Static(backends), Logger: slog.New(slog.NewTextHandler(&b.log, nil)),
		Check: lb.Check{Name: "example.com", Roots: func() *x509.CertPool { return roots }},
	}))(t)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- b.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil || t.Failed() {
			t.Errorf("the balancer returned %v; its log:\n%s", err, b.log.String())
		}
	})
	b.awaitUsable(t, b.hosts...)
	return b
}

func (b *balancer) usable() (hosts []string) {
	for _, backend := range b.Status().Backends {
		if backend.Usable {
			hosts = append(hosts, backend.Name)
		}
	}
	return hosts
}

func (b *balancer) awaitUsable(t *testing.T, hosts ...string) {
	t.Helper()
	testwait.Until(t, "only these to be used: "+strings.Join(hosts, " "), patience, func() bool {
		return slices.Equal(slices.Sorted(slices.Values(b.usable())), slices.Sorted(slices.Values(hosts)))
	})
}

func TestABalancerLeavesALossyBackend(t *testing.T) {
	t.Parallel()
	b := newBalancer(t)
	heal := drop(t, aFifth, b.hosts[0])
	began := time.Now()
	testwait.Until(t, "the verdict", patience, func() bool {
		return slices.ContainsFunc(b.Status().Backends, func(s lb.BackendStatus) bool { return s.Name == b.hosts[0] && s.Lossy })
	})
	b.awaitUsable(t, b.hosts[1:]...)
	t.Logf("it is avoided after %v", time.Since(began).Round(10*time.Millisecond))

	// The others are lost, so a lossy backend is the best that there is.
	healOthers := drop(t, all, b.hosts[1:]...)
	b.awaitUsable(t, b.hosts[0])
	heal()
	healOthers()
	b.awaitUsable(t, b.hosts...)
}

func TestABalancerKnowsItsOwnLoss(t *testing.T) {
	t.Parallel()
	b := newBalancer(t)
	drop(t, aFifth, b.hosts...)
	began := time.Now()
	testwait.Until(t, "the verdict", patience, func() bool { return b.Status().LosesPackets() })
	t.Logf("it knows after %v", time.Since(began).Round(10*time.Millisecond))
	if strings.Contains(b.log.String(), "packets to it are lost") {
		t.Error("it has blamed a backend")
	}
}

func TestALinkThatFlapsMovesNoTraffic(t *testing.T) {
	t.Parallel()
	b := newBalancer(t)
	heal := drop(t, all, b.hosts[0])
	testwait.Until(t, "the ejection", patience, func() bool { return strings.Contains(b.log.String(), "to=ejected") })
	b.awaitUsable(t, b.hosts[1:]...)
	heal()
	flap(t, b.hosts[0], func() {
		if slices.Contains(b.usable(), b.hosts[0]) {
			t.Error("the backend gets clients again")
		}
	})
	b.awaitUsable(t, b.hosts...)
}
