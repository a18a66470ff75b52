package witness

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/failover"
)

// timeout limits a request. One that is sent meanwhile opens another connection, so after a break no heartbeat waits
// for TCP's retransmissions.
const timeout = 3 * time.Second

// Client asks witnesses. Close it after use.
type Client struct {
	Trust *Trust

	transports sync.Map // by failover.Witness
}

// Vouch sends a heartbeat, and returns nil if w has vouched for it.
func (c *Client) Vouch(ctx context.Context, w failover.Witness) error {
	return c.ask(ctx, w, http.MethodPost, "/vouch", new(bool))
}

// Terms asks a master which witnesses this node should name.
func (c *Client) Terms(ctx context.Context, master failover.Witness) (p failover.Promise, err error) {
	err = c.ask(ctx, master, http.MethodGet, "/terms", &p)
	return p, err
}

// Kept reports whether the witnesses prove that a node has stopped its exclusive pods. It only waits for answers that
// can change that.
func (c *Client) Kept(ctx context.Context, node string, p failover.Promise) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	known, atBest := map[failover.Witness]time.Duration{}, map[failover.Witness]time.Duration{}
	for _, w := range p.Witnesses() {
		atBest[w] = p.Wait()
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	asked := time.Now()
	for _, w := range p.Witnesses() {
		all.Go(func() {
			var quiet time.Duration
			if c.ask(ctx, w, http.MethodGet, "/quiet/"+url.PathEscape(node), &quiet) != nil {
				quiet = 0
			}
			quiet -= time.Since(asked) // it may have answered only just now
			mu.Lock()
			defer mu.Unlock()
			known[w], atBest[w] = quiet, quiet
			if p.Kept(known) || !p.Kept(atBest) {
				cancel()
			}
		})
	}
	all.Wait()
	return p.Kept(known)
}

func (c *Client) ask(ctx context.Context, w failover.Witness, method, path string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+w.Address+path, nil)
	if err != nil {
		return err
	}
	resp, err := c.transport(w).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", w.Address, resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, answer)
}

func (c *Client) transport(w failover.Witness) *http.Transport {
	t, ok := c.transports.Load(w)
	if !ok {
		conf := c.Trust.ClientConfigFor(w.Node)
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.Trust.pair() }
		t, _ = c.transports.LoadOrStore(w, &http.Transport{
			TLSClientConfig: conf, DialContext: (&net.Dialer{Timeout: timeout, KeepAlive: -1}).DialContext, TLSHandshakeTimeout: timeout,
			MaxIdleConnsPerHost: 1, IdleConnTimeout: 45 * time.Second, DisableCompression: true,
		})
	}
	return t.(*http.Transport)
}

// Close closes the idle connections.
func (c *Client) Close() {
	c.transports.Range(func(_, t any) bool {
		t.(*http.Transport).CloseIdleConnections()
		return true
	})
}
