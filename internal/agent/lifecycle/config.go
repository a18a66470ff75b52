package lifecycle

import (
	"bytes"
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
)

// configEvery is the pause between two checks of the configuration.
const configEvery = 3 * time.Second

// followConfig ends the agent when the configuration has changed: its supervisor starts it again
// with the new one, which may have other masters or limits. No other unit is affected. An invalid
// configuration, or one without this master, is ignored.
func (a *Agent) followConfig(ctx context.Context) error {
	first, err := config.Marshal(a.cfg.Cluster)
	if err != nil {
		return err
	}
	stamp := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-beat.After(configEvery):
		}
		now := atomicfile.Stamp(a.cfg.Layout.ConfigFile(), a.cfg.Layout.ConfigDropIns())
		if now == stamp {
			continue
		}
		stamp = now
		if changed(first, a.cfg, a.self) {
			a.cfg.Logger.Info("the configuration has changed: restarting the agent")
			// systemd counts a process that ends by itself as a failure, and status warns of several.
			// This call ends the process, unless the supervisor does not answer.
			if err := a.cfg.Manager.Restart(ctx, master.Agent, false); err != nil && ctx.Err() == nil {
				a.cfg.Logger.Warn("could not ask for a restart: the agent ends instead", "err", err)
			}
			return nil
		}
	}
}

// changed reports whether there is a valid configuration that differs from text.
func changed(text []byte, cfg Config, self config.Master) bool {
	now, err := config.Load(cfg.Layout)
	if err != nil {
		return false // incomplete or invalid: see hactl config validate
	}
	if m, ok := now.MasterByName(self.Name); !ok || m.Address != self.Address {
		return false
	}
	latest, err := config.Marshal(now)
	return err == nil && !bytes.Equal(latest, text)
}
