package kubetasks

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
)

// troubles are the agent's tasks in Kubernetes that fail, for hactl status.
type troubles struct {
	mu     sync.Mutex
	byTask map[string]status.WatchNotice
}

// set records the task's last result; nil: it works.
func (t *troubles) set(task, code string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.byTask, task)
		return
	}
	n := status.WatchNotice{Name: task, Code: code, Text: err.Error(), Since: time.Now()}
	if old, ok := t.byTask[task]; ok {
		n.Since = old.Since
	}
	if t.byTask == nil {
		t.byTask = map[string]status.WatchNotice{}
	}
	t.byTask[task] = n
}

// admission records whether the cluster's contents are why the task has returned err, and returns
// err. Other errors come from parts that the status reports anyway.
func (t *troubles) admission(task string, err error) error {
	if apiclient.ObstacleOf(err) != nil {
		t.set(task, status.CodeAdmissionBlocked, err)
	} else {
		t.set(task, "", nil)
	}
	return err
}

// binding returns bind, with its obstacles recorded.
func (t *troubles) binding(bind func(context.Context) ([]string, error)) func(context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		changes, err := bind(ctx)
		return changes, t.admission("role-bindings", err)
	}
}

func (t *troubles) notices() []status.WatchNotice {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []status.WatchNotice
	for _, task := range slices.Sorted(maps.Keys(t.byTask)) {
		all = append(all, t.byTask[task])
	}
	return all
}

// startEvery is the pause between two checks of an API server's start. One that a webhook holds up
// listens for 30 s, and exits.
const startEvery = 10 * time.Second

// explainStart looks for a webhook that keeps this master's API server from finishing its start.
// What it finds stays until the server is ready, since it is away between its attempts.
func (a *Agent) explainStart(ctx context.Context) error {
	return runEvery(ctx, startEvery, func(ctx context.Context) error {
		switch err := a.probes.apiServerReady(ctx); {
		case err == nil:
			a.troubles.set(status.TaskStart, "", nil)
			return nil
		case !strings.Contains(err.Error(), "poststarthook/"):
			return nil
		}
		admin := a.cfg.Layout.Kubeconfig("super-admin")
		api, err := kube.API(admin)
		if err != nil {
			return err
		}
		defer api.Close()
		if o := kube.BrokenWebhook(ctx, api.At("https://"+a.cfg.Cluster.APIServerAddress(a.self))); o != nil {
			a.troubles.set(status.TaskStart, status.CodeAdmissionBlocked, o)
			return o
		}
		return nil
	}, func(why string) { a.cfg.Logger.Warn("the API server is not ready", "err", why) })
}
