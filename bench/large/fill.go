package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

const podsPerTwoNodes = 75

type object = map[string]any

// fill adds nodes and pods until the cluster has its next size. The pods name their nodes, and never run.
func (b *bench) fill(ctx context.Context, have size) error {
	api := apiclient.Over(&http.Client{Transport: &http.Transport{TLSClientConfig: b.api.TLS.Clone(), ForceAttemptHTTP2: true}}, b.api.Server)
	defer api.Close()
	create := func(path string, from, to int, nth func(int) object) error {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(16)
		for i := from; i < to && ctx.Err() == nil; i++ {
			if i%5000 == 0 {
				fmt.Fprintf(os.Stderr, "%s: %d of %d\n", path, i, to)
			}
			g.Go(func() error {
				return until(ctx, "a new object", func() error {
					if err := api.Do(ctx, http.MethodPost, path, nth(i), nil); !apiclient.Is(err, http.StatusConflict) {
						return err
					}
					return nil // the answer to an earlier attempt was lost
				})
			})
		}
		return g.Wait()
	}
	if err := create("/api/v1/nodes", have.nodes, b.nodes, node); err != nil {
		return err
	}
	return create(pods, have.pods, b.size.pods, func(i int) object { return pod(i, 2*i/podsPerTwoNodes%b.nodes) })
}

func node(i int) object {
	room := object{"cpu": "32", "memory": "128Gi", "pods": "110"}
	return object{
		"metadata": object{"name": fmt.Sprint("node-", i)},
		"status":   object{"capacity": room, "allocatable": room, "conditions": []object{{"type": "Ready", "status": "True"}}},
	}
}

// pod returns a pod that takes about 3 KB in etcd.
func pod(i, node int) object {
	var env []object
	for n := range 16 {
		env = append(env, object{"name": fmt.Sprint("SETTING_", n), "value": strings.Repeat("x", 48)})
	}
	return object{
		"metadata": object{"name": fmt.Sprint("pod-", i), "labels": object{"app": fmt.Sprint("app-", i/30)}},
		"spec": object{
			"nodeName": fmt.Sprint("node-", node), "tolerations": []object{{"operator": "Exists"}},
			"containers": []object{{"name": "c", "image": "none", "env": env, "resources": object{"requests": object{"cpu": "100m", "memory": "128Mi"}}}},
		},
	}
}
