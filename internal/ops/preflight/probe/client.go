package probe

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/netip"
	"net/rpc"
	"net/rpc/jsonrpc"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/ops/preflight"
)

// callTime is generous, because the first call waits for hactl to start on a machine that may be slow.
const callTime = 2 * time.Minute

// Client controls Serve on one machine. It ends with its connection.
type Client struct {
	Ready
	rpc *rpc.Client
}

// Connect makes the machine listen at the TCP ports, which must not be those of a service that may restart.
func Connect(ctx context.Context, conn io.ReadWriteCloser, ports []netip.AddrPort) (*Client, error) {
	c := &Client{rpc: jsonrpc.NewClient(conn)}
	return c, c.call(ctx, "Listen", ports, &c.Ready)
}

func (c *Client) call(ctx context.Context, method string, request, answer any) (err error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	select {
	case done := <-c.rpc.Go("Probe."+method, request, answer, nil).Done:
		err = done.Error
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("try the ports between the machines: %w", err)
	}
	return nil
}

// A port counts as closed after this many attempts, which take eight seconds if nothing answers.
const (
	connections = 2
	datagrams   = 8
)

// Try returns why the flow from c to the machine to is blocked; empty: it is not. to is nil if Serve cannot run
// there; that machine must be known to be up.
func (c *Client) Try(ctx context.Context, to *Client, f preflight.Flow) (why string, err error) {
	if f.Network == "udp" {
		return c.tryUDP(ctx, to, f)
	}
	for range connections {
		var o Outcome
		if err := c.call(ctx, "Send", Packet{Flow: f}, &o); err != nil {
			return "", err
		}
		why = o.Blocked
		if o.Refused && to != nil && slices.Contains(to.Listening, f.To) {
			why = "rejected"
		}
		if why == "" {
			break
		}
	}
	return why, nil
}

func (c *Client) tryUDP(ctx context.Context, to *Client, f preflight.Flow) (why string, err error) {
	switch {
	case to == nil, f.To.Addr().Is4() && !to.UDP4, f.To.Addr().Is6() && !to.UDP6:
		return "", nil
	}
	p := Packet{f, prefix + rand.Text()}
	for range datagrams {
		var arrived bool
		if err := c.call(ctx, "Send", p, &Outcome{}); err != nil {
			return "", err
		}
		if err := to.call(ctx, "Await", p.Token, &arrived); err != nil || arrived {
			return "", err
		}
	}
	return "no answer", nil
}
