package rollout

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	writes = "/api/v1/namespaces/kube-system/configmaps"
	pods   = "/api/v1/namespaces/kube-system/pods"
	// podCheckEvery is the pause between two checks of a pod.
	podCheckEvery = 200 * time.Millisecond
)

type object struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Metadata   map[string]string `json:"metadata"`
	Spec       any               `json:"spec,omitempty"`
}

func named(kind, master string) (object, string) {
	name := "hactl-upgrade-" + master
	return object{APIVersion: "v1", Kind: kind, Metadata: map[string]string{"name": name}}, "/" + name
}

// proveWrite returns an error unless c's API server accepts a write. If a policy or a quota denies it,
// there is nothing to test; but a webhook that cannot be called may be the new version's fault.
func proveWrite(ctx context.Context, c *apiclient.Client, master string) error {
	o, path := named("ConfigMap", master)
	err := create(ctx, c, writes, path, o)
	if err == nil {
		err = remove(ctx, c, writes+path)
	}
	if obstacle := apiclient.ObstacleOf(err); err == nil || obstacle != nil && !obstacle.Broken {
		return nil
	}
	return fmt.Errorf("it does not accept a write: %w", err)
}

// create creates an object. It first deletes one that an interrupted run may have left.
func create(ctx context.Context, c *apiclient.Client, where, path string, o object) error {
	if err := remove(ctx, c, where+path); err != nil {
		return err
	}
	return c.Write(ctx, http.MethodPost, where, o, nil)
}

func remove(ctx context.Context, c *apiclient.Client, path string) error {
	err := c.Write(ctx, http.MethodDelete, path+"?gracePeriodSeconds=0", nil, nil)
	if apiclient.Is(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// proveScheduling returns an error unless the scheduler decides about a new pod. The pod never runs,
// because its image does not exist. If there are no nodes, or admission keeps the pod from the
// scheduler, there is nothing to test.
func proveScheduling(ctx context.Context, c *apiclient.Client, master string) error {
	var nodes struct{ Items []struct{} }
	if err := c.Do(ctx, http.MethodGet, "/api/v1/nodes?limit=1", nil, &nodes); err != nil || len(nodes.Items) == 0 {
		return err
	}
	o, path := named("Pod", master)
	o.Spec = map[string]any{
		"containers":                   []any{map[string]string{"name": "none", "image": "none.invalid/none", "imagePullPolicy": "Never"}},
		"tolerations":                  []any{map[string]string{"operator": "Exists"}},
		"automountServiceAccountToken": false,
		"restartPolicy":                "Never",
	}
	if err := create(ctx, c, pods, path, o); apiclient.Is(err, http.StatusForbidden) || apiclient.ObstacleOf(err) != nil {
		return nil
	} else if err != nil {
		return fmt.Errorf("create a pod: %w", err)
	}
	defer func() {
		after, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		_ = remove(after, c, pods+path) // if this fails, the next run does it
	}()
	for {
		var pod placement
		err := c.Do(ctx, http.MethodGet, pods+path, nil, &pod)
		if err == nil && pod.settled() {
			return nil
		}
		if !sleep.For(ctx, podCheckEvery) {
			if err == nil {
				err = context.Cause(ctx)
			}
			return fmt.Errorf("a new pod gets no node: %w", err)
		}
	}
}

// placement contains the fields of a Pod that tell what the scheduler has done.
type placement struct {
	Spec struct {
		NodeName, SchedulerName string
		SchedulingGates         []struct{}
	}
	Status struct{ Conditions []struct{ Reason string } }
}

// settled reports whether the scheduler has found a node, or that none fits, or is not asked.
func (p placement) settled() bool {
	s := p.Spec
	return s.NodeName != "" || len(s.SchedulingGates) > 0 || s.SchedulerName != "" && s.SchedulerName != "default-scheduler" ||
		slices.Contains(p.Status.Conditions, struct{ Reason string }{"Unschedulable"})
}
