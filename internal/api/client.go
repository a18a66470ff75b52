package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// maxAnswer limits what a client reads: a node's report has several kilobytes.
const maxAnswer = 4 << 20

// ClientConfig is the address of an agent: either Socket, or Address and TLS.
type ClientConfig struct {
	Address string      // host:port
	TLS     *tls.Config // see ClientTLS
	Socket  string      // path of the agent's unix socket
}

// Client sends requests to one agent. Close it when done.
type Client struct {
	http *http.Client
	base string
}

// Error is an agent's refusal.
type Error struct {
	Code        int    // HTTP status
	Text        string // the agent's message
	OtherMember bool   // the order was for another member than the agent's
}

func (e *Error) Error() string { return fmt.Sprintf("the agent responded with %d: %s", e.Code, e.Text) }

// NewClient returns a client. It does not connect yet.
func NewClient(cfg ClientConfig) (*Client, error) {
	var d net.Dialer
	t := &http.Transport{MaxResponseHeaderBytes: maxHeader, DisableCompression: true}
	switch {
	case cfg.Socket != "" && cfg.Address == "":
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return d.DialContext(ctx, "unix", cfg.Socket)
		}
		return &Client{http: newHTTP(t), base: "http://agent"}, nil
	case cfg.Socket == "" && cfg.Address != "" && cfg.TLS != nil:
		t.DialContext = d.DialContext
		t.TLSClientConfig = cfg.TLS // without HTTP/2, whose client hides why a handshake failed
		return &Client{http: newHTTP(t), base: "https://" + cfg.Address}, nil
	default:
		return nil, errors.New("api: either Socket, or Address and TLS, is required")
	}
}

func newHTTP(t *http.Transport) *http.Client {
	return &http.Client{
		Transport:     t,
		CheckRedirect: func(*http.Request, []*http.Request) error { return errors.New("agents do not redirect") },
	}
}

// Node returns the master's own report.
func (c *Client) Node(ctx context.Context) (*status.Node, error) {
	return fetch[status.Node](ctx, c, http.MethodGet, PathNode, nil)
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// get returns an *Error for any status other than 200.
func (c *Client) get(ctx context.Context, path string, into any) error {
	return c.do(ctx, http.MethodGet, path, nil, into)
}

// fetch returns the answer to a request, or nil and an error.
func fetch[T any](ctx context.Context, c *Client, method, path string, send io.Reader) (*T, error) {
	answer := new(T)
	if err := c.do(ctx, method, path, send, answer); err != nil {
		return nil, err
	}
	return answer, nil
}

func (c *Client) do(ctx context.Context, method, path string, send io.Reader, into any) error {
	answer, err := c.send(ctx, method, path, send)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Close() }()
	body, err := read(path, answer)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// Open requests a file, which may be long. The caller closes it.
func (c *Client) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	return c.send(ctx, http.MethodGet, path, nil)
}

// Ask sends a request with in as its JSON body, and only checks for success.
func (c *Client) Ask(ctx context.Context, method, path string, in any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("send an order to %s: %w", path, err)
	}
	answer, err := c.send(ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	return answer.Close()
}

// send returns an *Error for any status other than 200.
func (c *Client) send(ctx context.Context, method, path string, send io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, send)
	if err != nil {
		return nil, fmt.Errorf("ask for %s: %w", path, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err // it contains the URL
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := read(path, resp.Body)
	if err != nil {
		return nil, err
	}
	var p problem
	if json.Unmarshal(body, &p) != nil || p.Error == "" {
		p.Error = strings.TrimSpace(string(body[:min(len(body), 200)]))
	}
	return nil, &Error{Code: resp.StatusCode, Text: p.Error, OtherMember: p.OtherMember || older.IsOtherMember(p.Error)}
}

func read(path string, answer io.Reader) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(answer, maxAnswer+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if len(body) > maxAnswer {
		return nil, fmt.Errorf("read %s: more than %d bytes", path, maxAnswer)
	}
	return body, nil
}
