//go:build lab

package masters

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/test/informer"
	"github.com/hactl/hactl/test/must"
)

// clients read and write on a schedule through one master's front door, over new and over kept
// connections, and client-go's informer on that master watches what is written. As client-go they
// speak HTTP/2, by which a server that ends says what it has not begun, and come again when they are
// asked to. A writer does neither.
type clients struct {
	streams  []*stream
	informer *informer.Informer
	stop     context.CancelFunc
	sending  sync.WaitGroup
}

// stream is what some of the clients do, and what came of it.
type stream struct {
	load.Config
	name    func(i int) string // of what the i-th request makes; nil: it reads
	results []load.Result
}

// clients begin, each with one request per interval, whether or not the last was answered; unharmed ends them.
func (m *masters) clients(t *testing.T, door string, interval time.Duration) *clients {
	t.Helper()
	h := must.Get(m.Named(door))(t)
	c, conf := &clients{}, m.adminTLS(t)
	server, began := fmt.Sprintf("https://%s:6443", h.Address()), time.Now().Unix()
	namespace := server + "/api/v1/namespaces/default"
	for _, kept := range []bool{false, true} {
		kind := map[bool]string{false: "new", true: "kept"}[kept]
		add := func(what string, name func(int) string, request func(context.Context, int) (*http.Request, error)) {
			c.streams = append(c.streams, &stream{name: name, Config: load.Config{
				Name: what + " over " + kind + " connections", KeepConnections: kept, RetryAfter: true,
				TLS: conf, Dial: m.DialContext, Request: request, Every: interval,
			}})
		}
		add("reads", nil, func(ctx context.Context, _ int) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, http.MethodGet, namespace, nil)
		})
		name := func(i int) string { return fmt.Sprintf("%s-%d-%d", kind, began, i) }
		add("writes", name, func(ctx context.Context, i int) (*http.Request, error) {
			body := fmt.Sprintf(`{"metadata":{"name":%q}}`, name(i))
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, namespace+"/configmaps", strings.NewReader(body))
			if err == nil {
				req.Header.Set("Content-Type", "application/json")
			}
			return req, err
		})
	}
	const program = "/root/informer"
	must.Do(t, h.CopyTo(t.Context(), informer.Program(t), program))
	cmd := must.Get(h.Command(t.Context(), program, "-strict", "/etc/kubernetes/admin.conf"))(t)
	c.informer = informer.Start(t, cmd)
	var sending context.Context
	sending, c.stop = context.WithCancel(t.Context())
	t.Cleanup(c.end)
	for _, s := range c.streams {
		c.sending.Go(func() { s.results = load.Run(sending, s.Config) })
	}
	return c
}

func (c *clients) end() {
	c.stop()
	c.sending.Wait()
}

// unharmed ends them. No request may have failed, and the informer must be told of every write. How
// long the requests took is printed.
func (c *clients) unharmed(t *testing.T, during string) {
	t.Helper()
	c.end()
	for _, s := range c.streams {
		var slowest load.Result
		slow, asked := 0, 0
		var written []string
		for i, r := range s.results {
			took := r.End.Sub(r.Due)
			if took > slowest.End.Sub(slowest.Due) {
				slowest = r
			}
			if took > 500*time.Millisecond {
				slow++
			}
			asked += r.Asked
			if r.Err != nil {
				t.Errorf("%s: one of the %s, sent at %s, failed: %v", during, s.Name, r.Start.Format("15:04:05.000"), r.Err)
			} else if s.name != nil {
				written = append(written, s.name(i))
			}
		}
		c.informer.Knows(t, written)
		if len(s.results) < int(10*time.Second/s.Every) {
			t.Errorf("%s: only %d %s", during, len(s.results), s.Name)
		}
		t.Logf("measure: %s: %d %s, %d were asked to come again; %d took more than 0.5 s, the slowest %.2f s, at %s",
			during, len(s.results), s.Name, asked, slow, slowest.End.Sub(slowest.Due).Seconds(), slowest.Due.Format("15:04:05.000"))
	}
	c.informer.End(t)
}
