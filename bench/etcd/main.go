// Command etcd compares the throughput of three of hactl's etcd members with that of three stock ones, while
// nothing fails. Both use mutual TLS and sync their files. Clients at every member send what an API server
// sends: conditional writes of 1 KiB, and linearizable reads of one key. The clusters take turns in short
// rounds, and the ratio is the median of the rounds' ratios. The stock members have a port for gRPC alone, like
// hactl's, which makes them faster than kubeadm's.
//
//	make build && go run ./tools/kubebin peers
//	go run ./bench/etcd -peers "$(go run ./tools/kubebin --where peers)"
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/bench/internal/members"
)

const roundTime = 500 * time.Millisecond

type options struct {
	hactl, peers    string
	rounds, clients int
}

func main() {
	var o options
	flag.StringVar(&o.hactl, "hactl", "bin/hactl", "path of hactl")
	flag.StringVar(&o.peers, "peers", "", "folder that contains etcd")
	flag.IntVar(&o.rounds, "rounds", 21, "rounds for each kind of call")
	flag.IntVar(&o.clients, "clients", 8, "concurrent calls at each member")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench/etcd:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	if o.rounds < 1 || o.clients < 1 {
		return errors.New("-rounds and -clients must be at least 1")
	}
	hactl, err := filepath.Abs(o.hactl)
	if err != nil {
		return err
	}
	var sides [2][]*client
	for side, program := range []string{hactl, filepath.Join(o.peers, "etcd")} {
		var c *members.Cluster
		c, err = members.Start(ctx, program, 1+side)
		if err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		defer func() { err = errors.Join(err, c.Close()) }()
		for _, url := range c.URLs {
			conn, err := c.Client(url)
			if err != nil {
				return err
			}
			defer conn.Close()
			for range o.clients {
				sides[side] = append(sides[side], &client{kv: conn, id: len(sides[side])})
			}
		}
	}
	fmt.Println("| calls a second | hactl | stock | ratio | its quartiles |\n|---|---|---|---|---|")
	for _, kind := range []struct {
		name string
		call call
	}{{"creates", (*client).create}, {"updates", (*client).update}, {"reads", (*client).read}} {
		if err := compare(ctx, sides, o.rounds, kind.name, kind.call); err != nil {
			return fmt.Errorf("%s: %w", kind.name, err)
		}
	}
	return nil
}

// compare prints the row for one kind of call.
func compare(ctx context.Context, sides [2][]*client, rounds int, name string, do call) error {
	var ours, stock, ratios []float64
	for round := range 1 + rounds {
		var rates [2]float64
		for _, side := range []int{round % 2, 1 - round%2} {
			r, err := rate(ctx, sides[side], do)
			if err != nil {
				return err
			}
			rates[side] = r
		}
		if round > 0 { // the first one warms up
			ours, stock, ratios = append(ours, rates[0]), append(stock, rates[1]), append(ratios, rates[0]/rates[1])
		}
	}
	quartile := func(of []float64, n int) float64 { return slices.Sorted(slices.Values(of))[len(of)*n/4] }
	fmt.Printf("| %s | %.0f | %.0f | %.2f | %.2f to %.2f |\n",
		name, quartile(ours, 2), quartile(stock, 2), quartile(ratios, 2), quartile(ratios, 1), quartile(ratios, 3))
	return nil
}

// rate returns how many calls a second the clients complete in one round.
func rate(ctx context.Context, clients []*client, do call) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var all errgroup.Group
	var calls atomic.Int64
	began := time.Now()
	for _, c := range clients {
		all.Go(func() error {
			for time.Since(began) < roundTime {
				if err := do(c, ctx); err != nil {
					return err
				}
				calls.Add(1)
			}
			return nil
		})
	}
	err := all.Wait()
	return float64(calls.Load()) / time.Since(began).Seconds(), err
}

// client updates and reads the key that it created last.
type client struct {
	kv       clientv3.KV
	id       int
	key      string
	revision int64
}

type call func(*client, context.Context) error

func (c *client) create(ctx context.Context) error {
	c.key, c.revision = fmt.Sprintf("/registry/configmaps/bench/%d-%d", c.id, c.revision), 0
	return c.update(ctx)
}

func (c *client) update(ctx context.Context) error {
	resp, err := c.kv.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(c.key), "=", c.revision)).
		Then(clientv3.OpPut(c.key, strings.Repeat("x", 1<<10))).Commit()
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		return fmt.Errorf("%s has changed, although nobody changed it", c.key)
	}
	c.revision = resp.Header.Revision
	return nil
}

func (c *client) read(ctx context.Context) error {
	_, err := c.kv.Get(ctx, c.key)
	return err
}
