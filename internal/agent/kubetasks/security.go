package kubetasks

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/protect"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status"
)

// protectEvery is the pause between two checks of the policies.
const protectEvery = time.Minute

// Security keeps the policy for ConfigMaps as security.configMaps says, and that for nodes' addresses as cloudProvider does.
// It reports if a security setting is legacy although cluster.yaml does not say so.
type Security struct {
	part.Env
	Troubles *Troubles
}

// Run works until ctx ends.
func (s Security) Run(ctx context.Context) error {
	effective := master.SecurityOf(s.Layout, s.Cluster)
	s.Troubles.set("security", status.CodeLegacySecurity, undecided(s.Cluster, effective))
	setPolicy := asAdmin(s.Layout, func(ctx context.Context, api *apiclient.Client) error {
		return errors.Join(protect.Set(ctx, api, effective.ConfigMaps == config.Strict), protect.SetAddresses(ctx, api, s.Cluster.HasCloud()))
	})
	s.keep(ctx, s.Etcd.IsLeader, setPolicy)
	return nil
}

func (s Security) keep(ctx context.Context, leads func(context.Context) bool, setPolicy func(context.Context) error) {
	repeat(ctx, 0, maxBackoff, func(ctx context.Context) error {
		led := leads(ctx)
		if led { // the masters' configurations differ while a changed one is being copied
			if err := setPolicy(ctx); err != nil {
				return err
			}
		}
		round, cancel := untilElected(ctx, leads, led)
		defer cancel()
		sleep.For(round, protectEvery)
		return nil
	}, func(err error) {
		s.Logger.Warn("the policies for ConfigMaps and nodes' addresses could not be checked", "err", err)
	})
}

// undecided reports a setting that is legacy by default, in a sentence that earlier releases can print, too.
// The setting for singletons only matters if the cluster has programs of the user's.
func undecided(c *config.Cluster, effective config.Security) error {
	var open []string
	if c.Security.ConfigMaps == "" && effective.ConfigMaps == config.Legacy {
		open = append(open, "whoever may write ConfigMaps in kube-system can take over the nodes, because security.configMaps is legacy")
	}
	hooks := c.FrontDoor.VIPHooks
	programs := len(hooks.Take)+len(hooks.Release) > 0 || slices.ContainsFunc(c.Singletons, func(s config.Singleton) bool { return len(s.Command) > 0 })
	if programs && c.Security.Singletons == "" && effective.Singletons == config.Legacy {
		open = append(open, "your singletons and hooks can take over the cluster, because security.singletons is legacy")
	}
	if len(open) == 0 {
		return nil
	}
	return errors.New(strings.Join(open, ", and ") + " in an older or adopted cluster")
}
