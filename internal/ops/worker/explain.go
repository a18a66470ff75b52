package worker

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/podwait"
)

// explainPods warns of what keeps the node's pods from running. It is called while a step waits for them.
func (r *run) explainPods(ctx context.Context, api *apiclient.Client) {
	if r.pods == nil {
		r.pods = &podwait.Watcher{
			Node: r.record.Node, PodLogs: r.cfg.Layout.Under("/var/log/pods"),
			Warn: func(p podwait.Problem) { r.Say("%s", p.Warning()) },
		}
	}
	if r.cfg.master == nil {
		r.pods.Look(ctx, api, false)
	} else if r.pods.Due() {
		_ = asAdmin(r.cfg.Layout, func(admin *apiclient.Client) error { r.pods.Look(ctx, admin, true); return nil }) // it only explains
	}
}

// withPodProblem adds the likely cause to the error of a step that has waited for pods in vain.
func (r *run) withPodProblem(err error) error {
	failed, ok := errors.AsType[*exitcode.Error](err)
	if !ok || r.pods == nil || len(r.pods.Current()) == 0 {
		return err
	}
	p := r.pods.Current()[0]
	return exitcode.Errorf(exitcode.Of(err), "%w; %s", err, p.Text).WithHint("%s; %s", p.Hint, failed.Hint)
}
