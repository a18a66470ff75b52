package artifacts

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Peers has, for each other master by name, a function that requests a path from its agent.
type Peers map[string]func(ctx context.Context, path string) (io.ReadCloser, error)

// PeersOf returns all masters except self.
func PeersOf(l layout.Layout, cluster *config.Cluster, self string) Peers {
	peers := Peers{}
	for _, m := range cluster.OtherMasters(self) {
		peers[m.Name] = api.Opener(l, cluster, m)
	}
	return peers
}

// AgentEmulation returns what m emulates; nil: its agent is too old for that. It returns an error if the
// agent is unreachable, or too old to take part in an upgrade of Kubernetes.
func AgentEmulation(ctx context.Context, l layout.Layout, cluster *config.Cluster, m config.Master) (*config.Emulation, error) {
	var k kept
	err := get(ctx, api.Opener(l, cluster, m), PathKubernetes, &k, "take part in upgrades")
	return k.Emulation, err
}

// AgentVersion returns the version of hactl that m's agent runs.
func AgentVersion(ctx context.Context, l layout.Layout, cluster *config.Cluster, m config.Master) (string, error) {
	var info hactlInfo
	err := get(ctx, api.Opener(l, cluster, m), PathHactl, &info, "upgrade itself")
	return info.Version, err
}

// get reads JSON from an agent. feature is what an agent without that path cannot do.
func get(ctx context.Context, open func(context.Context, string) (io.ReadCloser, error), path string, into any, feature string) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	answer, err := open(ctx, path)
	if refused, ok := errors.AsType[*api.Error](err); ok && refused.Code == http.StatusNotFound {
		return errors.New("it is an older release, which cannot " + feature)
	}
	if err != nil {
		return err
	}
	defer answer.Close()
	return json.NewDecoder(io.LimitReader(answer, 1<<16)).Decode(into)
}
