package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/settings"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

const (
	addonsTime = 30 * time.Second // limits the requests for the add-ons
	// previewTime limits those requests before the first step, when etcd may be what the command will repair.
	previewTime = 5 * time.Second
)

// RecordAddons offers a master's configuration to the cluster as the source of its built-in add-ons, and
// returns the enabled add-ons, which the agents apply. It returns settings.ErrKept instead of disabling
// an add-on that keep names.
func RecordAddons(ctx context.Context, l layout.Layout, c *config.Cluster, name string, keep ...string) (enabled []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, addonsTime)
	defer cancel()
	err = withSettings(l, c, name, func(s *settings.Settings) error {
		s.Keep = keep
		enabled, err = s.Record(ctx)
		return err
	})
	return enabled, err
}

// withSettings calls f with a connection to the master's own etcd member.
func withSettings(l layout.Layout, c *config.Cluster, name string, f func(*settings.Settings) error) error {
	gossip, err := connect.GossipKey(l)
	if err != nil {
		return err
	}
	self, _ := c.MasterByName(name)
	client, err := connect.Etcd(l, self.EtcdClientURL())
	if err != nil {
		return err
	}
	defer client.Close()
	store, err := addons.NewStore(client, gossip)
	if err != nil {
		return err
	}
	return f(settings.New(settings.Config{Client: client, Store: store, Master: name, Cluster: c}))
}

// disables returns the running add-ons that the configuration disables.
func (m *Master) disables(ctx context.Context, within time.Duration) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	err = withSettings(m.Layout, m.Cluster, m.Self.Name, func(s *settings.Settings) error {
		names, err = s.Disables(ctx)
		return err
	})
	return names, err
}

// previewDisables calls disables before the first step. If that fails, the step serve asks again.
func (m *Master) previewDisables(ctx context.Context) ([]string, error) {
	own, err := local.ReadState(m.Layout, m.Cluster)
	if err != nil || own.Phase != rendezvous.Member {
		return nil, err
	}
	return m.disables(ctx, previewTime)
}

// ConfirmAddons asks before the first step if the configuration disables essential add-ons.
func (m *Master) ConfirmAddons(ctx context.Context) error {
	if m.Confirm == nil || m.Wanted.KeepAddons {
		return nil
	}
	disabled, _ := m.previewDisables(ctx)
	return m.confirmDisabling(disabled)
}

// confirmDisabling asks before essential add-ons among names are disabled, once for each.
func (m *Master) confirmDisabling(names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !slices.Contains(config.EssentialAddons(), name) || slices.Contains(m.mayDisable, name)
	})
	if len(names) == 0 || m.Wanted.KeepAddons {
		return nil
	}
	yes, err := m.Confirm.Ask("%s disables add-ons that running pods need. Delete %s from cluster %s?", m.File, steps.List(names), m.Cluster.Name)
	if err != nil {
		return err
	}
	if !yes {
		return exitcode.Errorf(exitcode.Refused, "disabling %s was not confirmed", steps.List(names)).
			WithHint("set addons.%s.enabled: true in %s", names[0], m.File)
	}
	m.mayDisable = append(m.mayDisable, names...)
	return nil
}

// recordAddons returns what to add to the note of the step serve. An error of the add-ons does not fail a command
// whose configuration has none, nor a command that is run to give etcd a larger quota.
func (m *Master) recordAddons(ctx context.Context, outOfSpace bool) (note string, err error) {
	var enabled []string
	disabled, err := m.disables(ctx, addonsTime)
	if err == nil {
		if err := m.confirmDisabling(disabled); err != nil {
			return "", err
		}
		keep := slices.DeleteFunc(config.EssentialAddons(), func(name string) bool { return slices.Contains(m.mayDisable, name) })
		enabled, err = RecordAddons(ctx, m.Layout, m.Cluster, m.Self.Name, keep...)
	}
	tolerable := outOfSpace || len(m.Cluster.Addons.Enabled()) == 0 || errors.Is(err, addons.ErrNewer)
	switch {
	case err == nil:
		if len(enabled) > 0 {
			note = "; add-ons: " + steps.List(enabled)
		}
		if len(disabled) > 0 {
			note += "; disabled add-ons: " + steps.List(disabled)
		}
		return note, nil
	case errors.Is(err, settings.ErrKept):
		return "; the add-ons stay as they are: " + err.Error() + " (see hactl bootstrap --dry-run)", nil
	case tolerable && ctx.Err() == nil:
		return "; the add-ons stay as they are: " + err.Error(), nil
	}
	return "", fmt.Errorf("record the add-ons: %w", err)
}
