package api

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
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

// askMaster requests a path from the agent of master m.
func askMaster[T any](ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, path string) (answer T, err error) {
	client, err := ClientOf(l, c, m)
	if err != nil {
		return answer, err
	}
	defer client.Close()
	err = client.get(ctx, path, &answer)
	return answer, err
}

// askAll asks all masters at the same time, and returns the answers by name.
func askAll[T any](masters []config.Master, ask func(config.Master) (T, error)) map[string]T {
	answers := map[string]T{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, m := range masters {
		all.Go(func() {
			answer, err := ask(m)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[m.Name] = answer
		})
	}
	all.Wait()
	return answers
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

// eventsTimeout is how long one agent may take to send its events.
const eventsTimeout = 3 * time.Second

// AskEvents asks the agent of master m for the events that q selects. l has the certificates.
func AskEvents(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, q event.Query) ([]event.Event, error) {
	client, err := ClientOf(l, c, m)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()
	return client.Events(ctx, q)
}

// PathTrends returns a master's metrics of the last week.
const PathTrends = "/v1/trends"

// trendsTimeout is how long a master may take to answer that.
const trendsTimeout = 2 * time.Second

// AskTrends asks all masters at the same time, and returns the metrics of those that respond, by name. l has
// the certificates.
func AskTrends(ctx context.Context, c *config.Cluster, l layout.Layout) map[string][]trend.Sample {
	ctx, cancel := context.WithTimeout(ctx, trendsTimeout)
	defer cancel()
	return askAll(c.Masters, func(m config.Master) ([]trend.Sample, error) {
		return askMaster[[]trend.Sample](ctx, c, l, m, PathTrends) // the events already say who is unreachable
	})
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
