//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/history/once"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// appends starts updates that are not idempotent, through the front door. judge ends them, and fails the test
// unless each was applied at most once, and reported exactly once.
func (c *cluster) appends(t *testing.T, name string) (clients *once.Clients, judge func()) {
	t.Helper()
	server, conf := c.client(t)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: true}}
	t.Cleanup(client.CloseIdleConnections)
	lists := must.Get(once.KubeLists(patiently(t), client, name, server))(t)
	clients = once.Begin(t.Context(), 200*time.Millisecond, lists...)
	t.Cleanup(clients.End)
	return clients, func() {
		t.Helper()
		n, err := clients.Judge(patiently(t))
		if t.Logf("%d appends were acknowledged", n); err != nil {
			t.Error(err)
		}
	}
}

func patiently(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// foundsStock creates a cluster of one master without the additions to etcd.
func (c *cluster) foundsStock(t *testing.T) {
	dropIn := filepath.Join(t.TempDir(), "stock.yaml")
	must.Do(t, os.WriteFile(dropIn, []byte("etcd: {stock: true}\n"), 0o644))
	c.up(t, "--masters", "1", "--drop-in", dropIn)
	if log := c.must(t, "dev", "logs", "m1", "etcd", "-n", "0").stdout; !strings.Contains(log, fmt.Sprint(config.Additions())) {
		t.Errorf("m1 has not started without the additions:\n%s", log)
	}
}

// runsStock turns all additions to etcd off in a running cluster, which then loses its leader and is
// defragmented.
func (c *cluster) runsStock(t *testing.T) {
	c.waitHealthy(t)
	if err := c.standsIn(); err != nil {
		t.Fatalf("before: %v", err)
	}
	clients, judge := c.appends(t, "stock")
	work := func() {
		t.Helper()
		c.waitHealthy(t)
		must.Do(t, clients.Progress(patiently(t), 3))
	}
	for _, m := range c.masters(t) {
		dir := filepath.Join(c.Dir, m, "etc/hactl/cluster.yaml.d")
		must.Do(t, errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "90-stock.yaml"), []byte("etcd: {stock: true}\n"), 0o644)))
	}
	testwait.For(t, "the agent to stop standing in", time.Minute, func() error {
		if c.standsIn() == nil {
			return errors.New("it still listens")
		}
		return nil
	})
	kill := func(m string) {
		t.Helper()
		waitGone(t, c.must(t, "dev", "kill", m, "hactl-etcd").stderr)
		work()
	}
	for _, m := range c.masters(t) { // a member reads its configuration when it starts
		kill(m)
	}
	rep, _ := c.status(t)
	kill(rep.Etcd.Leader)
	c.must(t, "etcd", "defrag", "--root", c.root("m1"))
	work()
	judge()

	for _, m := range c.masters(t) {
		log := c.must(t, "dev", "logs", m, "etcd", "-n", "100000").stdout
		_, since, off := strings.Cut(log, fmt.Sprint(config.Additions()))
		if !off {
			t.Errorf("%s has not started without the additions", m)
		}
		for _, trace := range []string{"stands for election", "another member served"} {
			if strings.Contains(since, trace) {
				t.Errorf("%s still logs %q", m, trace)
			}
		}
	}
}

// standsIn returns nil if the first master's agent listens behind its member, which it does on all addresses.
func (c *cluster) standsIn() error {
	_, port, err := net.SplitHostPort(config.Default().EtcdLocalAddress(config.Master{Address: c.first()}))
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", net.JoinHostPort(c.Address(200), port))
	if err != nil {
		return err
	}
	return conn.Close()
}
