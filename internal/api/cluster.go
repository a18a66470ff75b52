package api

import (
	"context"
	"io"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// ClusterReport asks the whole cluster for its status once, with the keys in l.
func ClusterReport(ctx context.Context, cluster *config.Cluster, l layout.Layout) (*status.Report, error) {
	col, err := collect.New(collect.Config{
		Cluster: cluster, Layout: l, Locals: collect.Locals(cluster, l), Node: AskAgent(l, cluster), Socket: AskSocket, Overloaded: new(pressure.Meter).Overloaded,
	})
	if err != nil {
		return nil, err
	}
	return col.Report(ctx), nil
}

// ClientOf returns a client for m's agent, with the keys in l. The caller closes it.
func ClientOf(l layout.Layout, cluster *config.Cluster, m config.Master) (*Client, error) {
	conf, err := ClientTLS(l, m.Name)
	if err != nil {
		return nil, err
	}
	return NewClient(ClientConfig{Address: cluster.AgentAddress(m), TLS: conf})
}

// AskAgent returns a function that asks a master's agent for its report over the network.
func AskAgent(l layout.Layout, cluster *config.Cluster) func(context.Context, config.Master) (*status.Node, error) {
	return func(ctx context.Context, m config.Master) (*status.Node, error) {
		c, err := ClientOf(l, cluster, m)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return c.Node(ctx)
	}
}

// AskSocket asks the agent of a master on this machine for its report.
func AskSocket(ctx context.Context, l layout.Layout) (*status.Node, error) {
	c, err := NewClient(ClientConfig{Socket: l.AgentSocket()})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Node(ctx)
}

// Opener returns a function that requests a path from m's agent, each time on a new connection.
func Opener(l layout.Layout, cluster *config.Cluster, m config.Master) func(ctx context.Context, path string) (io.ReadCloser, error) {
	return func(ctx context.Context, path string) (io.ReadCloser, error) {
		client, err := ClientOf(l, cluster, m)
		if err != nil {
			return nil, err
		}
		answer, err := client.Open(ctx, path)
		if err != nil {
			client.Close()
			return nil, err
		}
		return closingBody{answer, client}, nil
	}
}

// closingBody is a response body that also closes its connection.
type closingBody struct {
	io.ReadCloser
	client *Client
}

func (c closingBody) Close() error {
	defer c.client.Close()
	return c.ReadCloser.Close()
}
