package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/devcluster"
	"github.com/hactl/hactl/test/history/once"
)

// clients prepares a drill's clients. Those whose answers are compared use each master's balancer, too.
func (c *cluster) clients(ctx context.Context) (*drill.Clients, error) {
	admin, err := c.Client()
	if err != nil {
		return nil, err
	}
	clients := &drill.Clients{Server: admin.Server, TLS: admin.TLS.Clone()}
	clients.TLS.ServerName = pki.APIServerName
	for _, m := range c.names {
		clients.Others = append(clients.Others, fmt.Sprintf("https://%s:6443", c.address(m)))
	}
	// There are no other drills here, so a namespace that is left need not keep anybody waiting.
	return clients, devcluster.WaitUntil(ctx, "a namespace", func() error { return clients.Begin(ctx, 0) })
}

// appendPause is between two appends of a client.
const appendPause = 100 * time.Millisecond

// lists creates lists for updates that are not idempotent. Their clients use each API server directly,
// because a balancer would lead them away from the one whose member has the fault. done closes their
// connections.
func (c *cluster) lists(ctx context.Context, name string) (lists []once.List, done func(), err error) {
	admin, err := c.Client()
	if err != nil {
		return nil, nil, err
	}
	conf := admin.TLS.Clone()
	conf.ServerName = pki.APIServerName
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: true, HTTP2: load.Pings()}}
	var servers []string
	for _, m := range c.names {
		servers = append(servers, "https://"+config.Default().APIServerAddress(config.Master{Address: c.address(m)}))
	}
	ctx, cancel := context.WithTimeout(ctx, answersWithin)
	defer cancel()
	lists, err = once.KubeLists(ctx, client, name, servers...)
	return lists, client.CloseIdleConnections, err
}
