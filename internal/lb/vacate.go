package lb

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/hactl/hactl/internal/lb/dataplane"
)

// WhyStopping is Status.Why of a balancer that was told to stop.
const WhyStopping = "stopping"

const (
	// vacateAnswer is how long a balancer may take to begin. One that hangs must not keep the addresses.
	vacateAnswer = 500 * time.Millisecond
	// vacateHold limits how long new clients are held back, in case the caller hangs.
	vacateHold = dataplane.VacateMost + 5*time.Second
)

// serveVacate answers with a header at once, and with a line when the addresses have no connections.
// New clients wait until the request ends.
func (b *Balancer) serveVacate(w http.ResponseWriter, r *http.Request) {
	var addresses []netip.AddrPort
	for _, text := range r.URL.Query()["address"] {
		a, err := netip.ParseAddrPort(text)
		if err != nil {
			reply(w, nil, fmt.Errorf("address: %w", err))
			return
		}
		addresses = append(addresses, a)
	}
	ctx, cancel := context.WithTimeout(r.Context(), vacateHold)
	defer cancel()
	flush := http.NewResponseController(w).Flush
	_ = flush() // if the caller is gone, ctx ends
	if err := b.engine.Vacate(ctx, addresses, func() { _, _ = io.WriteString(w, "\n"); _ = flush() }); err != nil {
		b.log.Warn("addresses cannot be vacated", "err", err)
	}
}

// Vacate returns when the balancer has closed its connections at the addresses (IP:port), each between
// two requests if it can. It ignores new clients there until ctx ends.
func (c *Client) Vacate(ctx context.Context, addresses []string) error {
	ctx, cancel := context.WithCancel(ctx)
	limit := time.AfterFunc(vacateAnswer, cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://lb/v1/vacate?"+url.Values{"address": addresses}.Encode(), nil)
	if err != nil {
		return fmt.Errorf("balancer at %s: %w", c.path, err)
	}
	resp, err := c.http.Transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("balancer at %s: %w", c.path, err)
	}
	context.AfterFunc(ctx, func() { _ = resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("balancer at %s: %s", c.path, resp.Status)
	}
	limit.Reset(dataplane.VacateMost + time.Second)
	if _, err := io.ReadFull(resp.Body, make([]byte, 1)); err != nil {
		return fmt.Errorf("balancer at %s: wait for its connections: %w", c.path, err)
	}
	return nil
}
