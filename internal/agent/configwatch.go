package agent

import (
	"bytes"
	"context"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/config/networks"
)

// configEvery is the pause between two checks of the configuration.
const configEvery = 3 * time.Second

// configWatch ends the agent when the configuration has changed: its supervisor starts it again
// with the new one, which may have other masters or limits. No other unit is affected. An invalid
// configuration, or one without this master, is ignored, and so are networks that the cluster cannot bear.
type configWatch struct {
	part.Env
}

// Run checks until ctx ends. It returns supervise.ErrExit after a change.
func (w *configWatch) Run(ctx context.Context) error {
	first, err := config.Marshal(w.Cluster)
	if err != nil {
		return err
	}
	if err := networks.Record(w.Layout, w.Cluster); err != nil {
		w.Logger.Warn("could not record the cluster's address ranges", "err", err)
	}
	stamp := ""
	for sleep.For(ctx, beat.Pause(configEvery)) {
		now := atomicfile.Stamp(w.Layout.ConfigFile(), w.Layout.ConfigDropIns(), networks.File(w.Layout), config.KubernetesFile(w.Layout))
		if now == stamp {
			continue
		}
		stamp = now
		if changed(first, w.Cluster.Kubernetes.Effective(), w.Layout, w.Self) {
			w.Logger.Info("the configuration has changed: restarting the agent")
			return w.RestartAgent(ctx)
		}
	}
	return nil
}

// changed reports whether there is a valid configuration that differs from text, or in its effective version
// of Kubernetes.
func changed(text []byte, effective string, l layout.Layout, self config.Master) bool {
	now, err := networks.Load(l)
	if err != nil {
		return false // incomplete or invalid: see hactl config validate
	}
	if m, ok := now.MasterByName(self.Name); !ok || m.Address != self.Address {
		return false
	}
	latest, err := config.Marshal(now)
	differs := !bytes.Equal(latest, text) || now.Kubernetes.Effective() != effective
	return err == nil && differs
}
