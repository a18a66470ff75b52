package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/etcdclient"
)

const (
	pods            = "/api/v1/namespaces/default/pods"
	podKeys         = "/registry/pods/default/"
	podsPerTwoNodes = 75
)

type (
	size   struct{ nodes, pods int }
	object = map[string]any
)

// largest is the largest cluster that Kubernetes supports.
var largest = size{nodes: 5000, pods: 150_000}

func sizeOf(pods int) size { return size{nodes: 2 * pods / podsPerTwoNodes, pods: pods} }

// The names have fixed lengths, so that one can replace another in an encoded pod.
func podName(i int) string  { return fmt.Sprintf("pod-%06d", i) }
func nodeName(i int) string { return fmt.Sprintf("node-%04d", i) }
func appName(i int) string  { return fmt.Sprintf("app-%04d", i) }

// fill adds nodes and pods until the cluster has the next size. The pods name their nodes, and never run.
func (b *bench) fill(ctx context.Context, next size) error {
	fmt.Fprintf(os.Stderr, "filling to %d nodes and %d pods\n", next.nodes, next.pods)
	api := b.api[masters[0]]
	var g errgroup.Group
	g.SetLimit(16)
	for i := b.size.nodes; i < next.nodes && ctx.Err() == nil; i++ {
		g.Go(func() error {
			return until(ctx, nodeName(i), func() error { return post(ctx, api, "/api/v1/nodes", node(i)) })
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	var first struct{ Metadata struct{ UID string } }
	err := until(ctx, "the first pod", func() error {
		if err := post(ctx, api, pods, firstPod()); err != nil {
			return err
		}
		return api.Do(ctx, http.MethodGet, pods+"/"+podName(0), nil, &first)
	})
	if err == nil {
		err = b.copyPod(ctx, first.Metadata.UID, next)
	}
	b.size = next
	return err
}

// copyPod stores copies of the first pod directly in etcd, which is many times faster than the API.
func (b *bench) copyPod(ctx context.Context, uid string, next size) error {
	urls, conf, err := b.etcd()
	if err != nil {
		return err
	}
	etcd, err := etcdclient.New(etcdclient.Config{Endpoints: urls, TLS: conf})
	if err != nil {
		return err
	}
	defer etcd.Close()
	stored, err := etcd.Get(ctx, podKeys+podName(0))
	if err != nil {
		return err
	}
	if len(stored.Kvs) == 0 {
		return fmt.Errorf("etcd has no %s", podKeys+podName(0))
	}
	const batch = 100
	for from := max(b.size.pods, 1); from < next.pods; from += batch {
		var puts []clientv3.Op
		for i := from; i < min(from+batch, next.pods); i++ {
			names := strings.NewReplacer(podName(0), podName(i), nodeName(0), nodeName(2*i/podsPerTwoNodes%next.nodes),
				appName(0), appName(i/30), uid, fmt.Sprintf("%s%012d", uid[:len(uid)-12], i))
			puts = append(puts, clientv3.OpPut(podKeys+podName(i), names.Replace(string(stored.Kvs[0].Value))))
		}
		err := until(ctx, "etcd to store pods", func() error {
			_, err := etcd.Txn(ctx).Then(puts...).Commit()
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func node(i int) object {
	room := object{"cpu": "32", "memory": "128Gi", "pods": "110"}
	return object{
		"metadata": object{"name": nodeName(i)},
		"spec":     object{"podCIDR": fmt.Sprintf("10.%d.%d.0/24", 128+i/256, i%256)},
		"status":   object{"capacity": room, "allocatable": room, "conditions": []object{{"type": "Ready", "status": "True"}}},
	}
}

// firstPod returns a pod that takes about 3 KB in etcd.
func firstPod() object {
	var env []object
	for n := range 16 {
		env = append(env, object{"name": fmt.Sprint("SETTING_", n), "value": strings.Repeat("x", 48)})
	}
	spec := smallPod()
	spec["nodeName"] = nodeName(0)
	spec["containers"] = []object{{"name": "c", "image": "none", "env": env, "resources": object{"requests": object{"cpu": "100m", "memory": "128Mi"}}}}
	return object{"metadata": object{"name": podName(0), "labels": object{"app": appName(0)}}, "spec": spec}
}
