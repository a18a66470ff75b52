package agent

import (
	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/settings"
	agentaddons "github.com/hactl/hactl/internal/agent/addons"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

// addonParts returns the parts that render and apply the add-ons. A spare has none.
func (a *Agent) addonParts() ([]supervise.Part, error) {
	if a.isSpare {
		return nil, nil
	}
	c, l := a.cfg.Cluster, a.cfg.Layout
	store, err := addons.NewStore(a.etcd.Cluster, a.key)
	pin := etcddata.Pin(l.State())
	p := &agentaddons.Parts{
		Settings:   settings.Config{Client: a.etcd.Cluster, Store: store, Master: a.self.Name, Cluster: c},
		Lock:       etcdlock.Config{Endpoints: c.EtcdClientURLs(), TLS: a.etcd.TLS, Pin: &pin},
		Kubeconfig: l.Kubeconfig("super-admin"), Record: a.events.Record, Logger: a.cfg.Logger,
	}
	return []supervise.Part{{Name: "render-addons", Run: p.Render}, {Name: "apply-addons", Run: p.Apply}}, err
}
