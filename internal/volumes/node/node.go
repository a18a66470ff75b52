package node

import (
	"context"
	"log/slog"
	"reflect"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/volumes"
)

const (
	askEvery    = 10 * time.Second
	requestTime = 30 * time.Second
)

// Run works until ctx ends.
func Run(ctx context.Context, l layout.Layout, node string, log *slog.Logger) error {
	said := ""
	for ok := true; ok; ok = sleep.For(ctx, askEvery) {
		switch err := round(ctx, l, node); {
		case err == nil || ctx.Err() != nil:
			said = ""
		case err.Error() != said:
			said = err.Error()
			log.Warn("cannot report on the volumes", "err", err)
		}
	}
	return nil
}

func round(ctx context.Context, l layout.Layout, node string) error {
	api, err := kube.API(l.Kubeconfig("kubelet")) // the kubelet renews its certificate
	if err != nil {
		return err
	}
	defer api.Close()
	asking, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	spec, last, err := volumes.Fetch(asking, api, node)
	if err != nil || len(spec.Volumes) == 0 {
		return err
	}
	report := survey(spec, last, diskOf, time.Now())
	if reflect.DeepEqual(report, last) {
		return nil
	}
	sending, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return volumes.Send(sending, api, node, report)
}
