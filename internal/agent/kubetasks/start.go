package kubetasks

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/status"
)

// startEvery is the pause between two checks of an API server's start. One that a webhook holds up
// listens for 30 s, and exits.
const startEvery = 10 * time.Second

// StartCheck looks for a webhook that keeps this master's API server from finishing its start.
// What it finds stays until the server is ready, since it is away between its attempts.
type StartCheck struct {
	Layout    layout.Layout
	APIServer string       // the address of this master's
	Ready     health.Check // asks it whether it is ready
	Troubles  *Troubles
	Logger    *slog.Logger
}

// Run checks until ctx ends.
func (s *StartCheck) Run(ctx context.Context) error {
	return supervise.Every(ctx, startEvery, func(ctx context.Context) error {
		switch err := s.Ready(ctx); {
		case err == nil:
			s.Troubles.set(status.TaskStart, "", nil)
			return nil
		case !strings.Contains(err.Error(), "poststarthook/"):
			return nil
		}
		admin := s.Layout.Kubeconfig("super-admin")
		api, err := kube.API(admin)
		if err != nil {
			return err
		}
		defer api.Close()
		if o := kube.BrokenWebhook(ctx, api.At("https://"+s.APIServer)); o != nil {
			s.Troubles.set(status.TaskStart, status.CodeAdmissionBlocked, o)
			return o
		}
		return nil
	}, func(why string) { s.Logger.Warn("the API server is not ready", "err", why) })
}
