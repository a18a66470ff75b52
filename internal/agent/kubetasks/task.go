package kubetasks

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// maxBackoff is the longest pause before most tasks are retried.
const maxBackoff = 10 * time.Second

// repeat runs task at once, and after each pause until ctx ends. It tries again sooner after an error, and warns
// if that differs from the previous one.
func repeat(ctx context.Context, pause, maxBackoff time.Duration, task func(context.Context) error, warn func(error)) {
	again, last := backoff.Backoff{Base: time.Second, Max: maxBackoff}, ""
	for wait := time.Duration(0); sleep.For(ctx, wait); {
		err := task(ctx)
		if err == nil || ctx.Err() != nil {
			again.Reset()
			wait, last = pause, ""
			continue
		}
		if err.Error() != last {
			warn(err)
		}
		wait, last = again.Next(), err.Error()
	}
}

// asAdmin returns a task that connects anew for each run, since the kubeconfig's certificates are renewed.
func asAdmin(l layout.Layout, task func(context.Context, *apiclient.Client) error) func(context.Context) error {
	return func(ctx context.Context) error {
		api, err := kube.API(l.Kubeconfig("super-admin"))
		if err != nil {
			return err
		}
		defer api.Close()
		return task(ctx, api)
	}
}
