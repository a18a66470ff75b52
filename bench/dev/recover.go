package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/test/devcluster"
)

// recoveries deletes etcd's data on two of the three masters, and measures how long `hactl dev
// recover` takes until the first write through the control-plane endpoint, and until all three masters are
// healthy again.
func recoveries(ctx context.Context, c *devcluster.Cluster, repeats int) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	var first, all []time.Duration
	for i := range min(repeats, 3) {
		if err := loseMost(ctx, c); err != nil {
			return err
		}
		began := time.Now()
		if _, err := c.Hactl(ctx, "dev", "recover", "--yes"); err != nil {
			return err
		}
		err := devcluster.WaitUntil(ctx, "a write", func() error {
			return cl.Do(ctx, "POST", "/api/v1/namespaces/default/configmaps", fmt.Sprintf(`{"metadata":{"name":"recovered-%d"}}`, i), nil)
		})
		if err != nil {
			return err
		}
		first = append(first, time.Since(began))
		if err := c.Healthy(ctx); err != nil {
			return err
		}
		all = append(all, time.Since(began))
	}
	fmt.Println("\nhactl recover, after two of three masters lost their data")
	show("until the first write", first)
	show("until all three masters are healthy", all)
	return nil
}

// loseMost deletes etcd's data on two of the three masters, and returns when the cluster can only
// be recovered.
func loseMost(ctx context.Context, c *devcluster.Cluster) error {
	if err := c.Healthy(ctx); err != nil {
		return err
	}
	for _, m := range []string{"m1", "m2"} {
		if _, err := c.Hactl(ctx, "dev", "stop", m); err != nil {
			return err
		}
		if err := os.RemoveAll(filepath.Join(c.Dir, m, "var/lib/hactl/etcd")); err != nil {
			return err
		}
	}
	for _, m := range []string{"m1", "m2"} {
		if _, err := c.Hactl(ctx, "dev", "start", m); err != nil {
			return err
		}
	}
	return devcluster.WaitUntil(ctx, "a cluster that can only be recovered", func() error {
		_, err := c.Hactl(ctx, "dev", "recover", "--dry-run")
		return err
	})
}
