package converge

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
)

// holdPatience is how long HoldPods tries.
const holdPatience = time.Minute

// HoldPods holds the pods in the data of a running member, before kubelets that know other data see them (package podhold).
// It only warns of a failure, which must not hold up a repair.
func HoldPods(ctx context.Context, c *config.Cluster, l layout.Layout, on config.Master, say func(format string, args ...any)) {
	if c.IsPractice() {
		return
	}
	member, err := connect.EtcdAsAPIServer(l, on.EtcdClientURL())
	if err == nil {
		defer member.Close()
		store := podhold.Store{KV: member, Pods: etcdconf.KubernetesKeysOf(c).Pods()}
		err = steps.Wait{Every: time.Second, Limit: holdPatience, Patience: holdPatience}.Retry(ctx, store.HoldAll)
	}
	if err != nil {
		say("warning: a pod that was recreated in the discarded data may run twice for a moment: %v", err)
	}
}
