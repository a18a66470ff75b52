package kubetasks

import (
	"context"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/status"
)

// startEvery is the pause between two checks of an API server's start. One that a webhook holds up
// listens for 30 s, and exits.
const startEvery = 10 * time.Second

// StartCheck looks for a webhook that keeps this master's API server from finishing its start.
// What it finds stays until the server is ready, since it is away between its attempts.
type StartCheck struct {
	part.Env
	Troubles *Troubles
}

// Run checks until ctx ends.
func (s *StartCheck) Run(ctx context.Context) error {
	return supervise.Every(ctx, startEvery, func(ctx context.Context) error {
		switch err := s.Probes.APIServerReady(ctx); {
		case err == nil:
			s.Troubles.set(status.TaskStart, "", nil)
			return nil
		case !strings.Contains(err.Error(), "poststarthook/"):
			return nil
		}
		api, err := kube.API(s.Layout.Kubeconfig("super-admin"))
		if err != nil {
			return err
		}
		defer api.Close()
		if o := kube.BrokenWebhook(ctx, api.At("https://"+s.Cluster.APIServerAddress(s.Self))); o != nil {
			s.Troubles.set(status.TaskStart, status.CodeAdmissionBlocked, o)
			return o
		}
		return nil
	}, func(why string) { s.Logger.Warn("the API server is not ready", "err", why) })
}
