package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/settings"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
)

// addonsTime limits RecordAddons.
const addonsTime = 30 * time.Second

// RecordAddons offers a master's configuration to the cluster as the source of its built-in add-ons, and
// returns those that are enabled. The agents apply them.
func RecordAddons(ctx context.Context, l layout.Layout, c *config.Cluster, name string) (enabled []string, err error) {
	keys, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return nil, err
	}
	gossip, err := keys.ReadGossipKey()
	if err != nil {
		return nil, err
	}
	conf, err := master.EtcdTLS(l)
	if err != nil {
		return nil, err
	}
	self, _ := c.MasterByName(name)
	client, err := etcdclient.New(etcdclient.Config{Endpoints: []string{self.EtcdClientURL()}, TLS: conf})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	store, err := addons.NewStore(client, gossip)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, addonsTime)
	defer cancel()
	return settings.New(settings.Config{Client: client, Store: store, Master: name, Cluster: c}).Record(ctx)
}

// recordAddons returns what to add to the note of the step serve. A file without add-ons must not fail
// because of them, nor one that is run again for a larger quota.
func (r *run) recordAddons(ctx context.Context, outOfSpace bool) (string, error) {
	enabled, err := RecordAddons(ctx, r.cfg.Layout, r.cluster, r.self.Name)
	switch {
	case err == nil && len(enabled) == 0:
		return "", nil
	case err == nil:
		return "; add-ons: " + list(enabled), nil
	case ctx.Err() == nil && (outOfSpace || len(r.cluster.Addons.Enabled()) == 0 || errors.Is(err, addons.ErrNewer)):
		return "; the add-ons stay as they are: " + err.Error(), nil
	}
	return "", fmt.Errorf("record the add-ons: %w", err)
}
