//go:build lab

package kubeadm

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/test/testwait"
)

// clients use the cluster through its endpoint, with the credentials that kubeadm once gave out.
type clients struct {
	*Cluster
	tls       *tls.Config
	powerCuts atomic.Bool // then clients may meet an API server that is down or starting

	mu      sync.Mutex
	results []load.Result
	written []string // the ConfigMaps whose creation was acknowledged
	faults  []string
	managed bool // a controller manager was seen
}

const clock = "15:04:05.0"

const configMaps = "/api/v1/namespaces/default/configmaps"

// run writes over a persistent connection and reads over new ones, until ctx ends.
func (c *clients) run(ctx context.Context) {
	several := len(c.Masters) > 1 // a single one is down for a while
	note := func(r load.Result) {
		if several && strings.Contains(fmt.Sprint(r.Err), "orbidden") {
			c.disruption("a client was denied: " + r.Err.Error())
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.results = append(c.results, r)
	}
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { c.write(ctx, note) })
	all.Go(func() { c.watchManagers(ctx) })
	if !several {
		return
	}
	all.Go(func() { c.followService(ctx) })
	for name, address := range map[string]string{"new connections": Endpoint, "new connections without HAProxy": VIP + ":6443"} {
		all.Go(func() {
			load.Run(ctx, load.Config{
				Name: name, TLS: c.tls, Dial: c.DialContext, Every: 200 * time.Millisecond, Ended: note,
				Request: func(ctx context.Context, _ int) (*http.Request, error) {
					return http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+configMaps+"/kube-root-ca.crt", nil)
				},
			})
		})
	}
}

func (c *clients) http() *http.Client {
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: c.tls.Clone(), DialContext: c.DialContext, ForceAttemptHTTP2: true, HTTP2: load.Pings()}}
}

// write creates one ConfigMap after the other.
func (c *clients) write(ctx context.Context, note func(load.Result)) {
	client := c.http()
	defer client.CloseIdleConnections()
	for i := 0; sleep.For(ctx, 200*time.Millisecond); i++ {
		name, r := fmt.Sprint("w", i), load.Result{Stream: "writes", Due: time.Now()}
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+Endpoint+configMaps, strings.NewReader(`{"metadata":{"name":"`+name+`"}}`))
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err == nil {
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode != http.StatusCreated {
				err = fmt.Errorf("%s: %.200s", resp.Status, body)
			}
		}
		r.End, r.Err = time.Now(), err
		note(r)
		if err == nil {
			c.mu.Lock()
			c.written = append(c.written, name)
			c.mu.Unlock()
		}
	}
}

// followService does what kube-proxy does for pods: it reads the endpoints of the kubernetes Service, and
// connects to them. It is a fault if there is none, or if one refuses after it was read again and again.
func (c *clients) followService(ctx context.Context) {
	const patience = 4
	client, refused := c.http(), map[string]int{}
	defer client.CloseIdleConnections()
	for sleep.For(ctx, 500*time.Millisecond) {
		var slice struct {
			Kind      string
			Endpoints []struct{ Addresses []string }
			Ports     []struct{ Port int }
		}
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+Endpoint+"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes", nil)
		resp, err := client.Do(req)
		if err != nil {
			continue
		}
		err = json.NewDecoder(resp.Body).Decode(&slice)
		_ = resp.Body.Close()
		if err != nil || slice.Kind != "EndpointSlice" {
			continue
		}
		if len(slice.Endpoints) == 0 {
			c.fault("the kubernetes Service has no endpoint")
		}
		now := map[string]int{}
		for _, e := range slice.Endpoints {
			address := fmt.Sprintf("%s:%d", e.Addresses[0], slice.Ports[0].Port)
			short, cancel := context.WithTimeout(ctx, time.Second)
			conn, err := c.DialContext(short, "tcp", address)
			cancel()
			if err == nil {
				_ = conn.Close()
			} else if strings.Contains(err.Error(), "refused") {
				now[address] = refused[address] + 1
				if now[address] == patience {
					c.disruption("the kubernetes Service leads to " + address + ", where nothing listens")
				}
			}
		}
		refused = now
	}
}

// disruption is a fault unless masters lose power.
func (c *clients) disruption(text string) {
	if !c.powerCuts.Load() {
		c.fault(text)
	}
}

func (c *clients) fault(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = append(c.faults, time.Now().Format(clock)+" "+text)
}

// awaitWrite lets a pause end, so that all of it is reported.
func (c *clients) awaitWrite(t *testing.T) {
	t.Helper()
	count := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.written)
	}
	before := count()
	testwait.For(t, "another write", time.Minute, func() error {
		if count() == before {
			return errors.New("none was acknowledged")
		}
		return nil
	})
}

// report prints what the clients have noticed since the last report, and returns all acknowledged writes.
func (c *clients) report(t *testing.T) (written []string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	streams := map[string][]load.Result{}
	for _, r := range c.results {
		streams[r.Stream] = append(streams[r.Stream], r)
	}
	for name, all := range streams {
		var slowest load.Result
		for _, r := range all {
			if r.End.Sub(r.Due) > slowest.End.Sub(slowest.Due) {
				slowest = r
			}
		}
		failed := load.Failed(all)
		t.Logf("%s: %d requests, %d failed; longest pause %v; the slowest took %v at %s", name, len(all), len(failed),
			load.Gap(all, all[0].End, time.Now()).Round(time.Millisecond), slowest.End.Sub(slowest.Due).Round(time.Millisecond), slowest.Due.Format(clock))
		slices.SortFunc(all, func(a, b load.Result) int { return a.End.Compare(b.End) })
		last := all[0].End
		for _, r := range all {
			if r.Err != nil {
				continue
			}
			if pause := r.End.Sub(last); pause > time.Second {
				t.Logf("  %s a pause of %v", last.Format(clock), pause.Round(time.Millisecond))
			}
			last = r.End
		}
		for _, r := range failed[:min(len(failed), 6)] {
			t.Logf("  %s %.150v", r.Due.Format(clock), r.Err)
		}
	}
	if !c.managed {
		t.Error("no controller manager was seen")
	}
	if len(c.faults) > 0 {
		t.Errorf("%s", strings.Join(c.faults, "\n"))
	}
	c.results, c.faults, c.managed = nil, nil, false
	return c.written
}
