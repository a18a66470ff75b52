package artifacts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Peers has, for each other master by name, a function that requests a path from its agent.
type Peers map[string]opener

type opener = func(ctx context.Context, path string) (io.ReadCloser, error)

// PeersOf returns all masters except self.
func PeersOf(l layout.Layout, cluster *config.Cluster, self string) Peers {
	peers := Peers{}
	for _, m := range cluster.OtherMasters(self) {
		peers[m.Name] = api.Opener(l, cluster, m)
	}
	return peers
}

// try calls get for one master after the other, until it succeeds. If it never does, try returns none and all its errors.
func (p Peers) try(none error, get func(opener) error) error {
	errs := []error{none}
	for _, name := range slices.Sorted(maps.Keys(p)) {
		err := get(p[name])
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", name, err))
	}
	return errors.Join(errs...)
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
func get(ctx context.Context, open opener, path string, into any, feature string) error {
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
