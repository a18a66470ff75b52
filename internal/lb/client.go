package lb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// Client talks to a balancer's admin socket.
type Client struct {
	path string
	http *http.Client
}

// NewClient returns a client for the admin socket at path. It does not connect yet.
func NewClient(path string) *Client {
	return &Client{path: path, http: &http.Client{
		Timeout: 5 * time.Second,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				var d net.Dialer
				return d.DialContext(ctx, "unix", path)
			},
		},
	}}
}

// Status returns the balancer's status.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/status", &s)
	return s, err
}

// StatusAfter is like Status, but waits until Status.Changed differs from known, at most for
// longPollTimeout. The balancer of an older release does not wait.
func (c *Client) StatusAfter(ctx context.Context, known time.Time) (s Status, err error) {
	patient := Client{path: c.path, http: &http.Client{Timeout: c.http.Timeout + longPollTimeout, Transport: c.http.Transport}}
	err = patient.call(ctx, http.MethodGet, "/v1/status?after="+url.QueryEscape(known.Format(time.RFC3339Nano)), &s)
	return s, err
}

// Drain stops new connections to a backend, given by name or address. It returns ErrNoBackend
// if there is none.
func (c *Client) Drain(ctx context.Context, backend string) error {
	return c.call(ctx, http.MethodPost, "/v1/drain?backend="+url.QueryEscape(backend), nil)
}

// DrainSafely is like Drain, but returns ErrLastBackend if no other backend would be usable.
func (c *Client) DrainSafely(ctx context.Context, backend string) error {
	return c.call(ctx, http.MethodPost, "/v1/drain?safely=true&backend="+url.QueryEscape(backend), nil)
}

// Undrain undoes Drain.
func (c *Client) Undrain(ctx context.Context, backend string) error {
	return c.call(ctx, http.MethodPost, "/v1/undrain?backend="+url.QueryEscape(backend), nil)
}

// CheckDrain changes nothing, and returns the error that Drain and Undrain would return now, or with
// safely that of DrainSafely. It only reads the status, because an older balancer would take a request
// for a dry run as a real one.
func (c *Client) CheckDrain(ctx context.Context, backend string, safely bool) error {
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	found := slices.ContainsFunc(s.Unresolved, func(b UnresolvedBackend) bool { return b.Name == backend || b.Address == backend })
	changes, others := false, false
	for _, b := range s.Backends {
		if b.Is(backend) {
			inUse := !b.Drained && !b.Removed
			found, changes = true, changes || inUse
		} else {
			others = others || b.Usable
		}
	}
	switch {
	case !found:
		return fmt.Errorf("balancer at %s: %w", c.path, ErrNoBackend)
	case safely && changes && !others:
		return fmt.Errorf("balancer at %s: %w", c.path, ErrLastBackend)
	}
	return nil
}

// WaitIdle returns nil once a backend has no connections. Until then it calls report with their number
// whenever that changes.
func (c *Client) WaitIdle(ctx context.Context, backend string, report func(left int64)) error {
	for last := int64(-1); ; {
		s, err := c.Status(ctx)
		left := s.Connections(backend)
		if err != nil || left == 0 {
			return err
		}
		if left != last {
			report(left)
			last = left
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// Suspect starts a probe of a backend immediately.
func (c *Client) Suspect(ctx context.Context, backend string) error {
	return c.call(ctx, http.MethodPost, "/v1/suspect?backend="+url.QueryEscape(backend), nil)
}

func (c *Client) call(ctx context.Context, method, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://lb"+path, nil)
	if err != nil {
		return fmt.Errorf("balancer at %s: %w", c.path, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		if ue, ok := errors.AsType[*url.Error](err); ok {
			err = ue.Err
		}
		return fmt.Errorf("balancer at %s: %w", c.path, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		var e adminError
		_ = json.NewDecoder(resp.Body).Decode(&e)
		if known := errorOfCode[resp.StatusCode]; known != nil && e.Error != "" {
			return fmt.Errorf("balancer at %s: %w", c.path, known)
		}
		return fmt.Errorf("balancer at %s: %s %s", c.path, resp.Status, e.Error)
	}
	if into == nil {
		return nil
	}
	if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
		return fmt.Errorf("balancer at %s: read its answer: %w", c.path, err)
	}
	return nil
}
