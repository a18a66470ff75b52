package main

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/devcluster"
)

// clients prepares a drill's clients. Those whose answers are compared use each master's balancer, too.
func (c *cluster) clients(ctx context.Context) (*drill.Clients, error) {
	admin, err := c.Client()
	if err != nil {
		return nil, err
	}
	clients := &drill.Clients{Server: admin.Server, TLS: admin.TLS.Clone()}
	clients.TLS.ServerName = pki.APIServerName
	for _, m := range masterNames {
		clients.Others = append(clients.Others, fmt.Sprintf("https://%s:6443", c.address(m)))
	}
	// There are no other drills here, so a namespace that is left need not keep anybody waiting.
	return clients, devcluster.WaitUntil(ctx, "a namespace", func() error { return clients.Begin(ctx, 0) })
}
