package apply

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/drain"
)

// localClaims returns the Claims of the plan's input. The cluster may not answer: a removal can be what repairs it.
func (r *run) localClaims(ctx context.Context) map[string][]string {
	machines := r.input.LosingPods()
	if len(machines) == 0 {
		return nil
	}
	var volumes struct{ Items []drain.Volume }
	out, err := r.lead().output(ctx, r.kubectlCommand("get", "persistentvolumes", "-o", "json")...)
	r.input.ClaimsUnknown = err != nil || json.Unmarshal(out, &volumes) != nil
	claims := map[string][]string{}
	for _, name := range machines {
		claims[name] = drain.ClaimsOn(volumes.Items, name)
	}
	return claims
}

// protectVolumes gives the nodes restic, if the file asks for copies of the volumes. After a restore, it brings these back.
func (r *run) protectVolumes(ctx context.Context) error {
	if !r.Cluster.Addons.Storage.Backup.On() || r.DryRun || r.Adopt != "" {
		return nil
	}
	nodes := slices.DeleteFunc(r.Cluster.Machines(), func(m config.Machine) bool {
		facts, asked := r.input.Machines[m.Name]
		return !asked || facts.Down || r.plan.Skipped[m.Name] != "" || m.Master && !r.Cluster.MastersAreNodes()
	})
	err := each(r.Parallel, nodes, func(m config.Machine) error {
		warning, err := r.machines[m.Name].call(ctx, strings.NewReader(""), "install", "restic")
		if err != nil {
			return fault(m.Name, fmt.Errorf("addons.storage.backup needs restic 0.14 or later; install it there, and run the same command again: %w", err))
		}
		if len(warning) > 0 {
			fmt.Fprintln(r.Progress, plain.Line("warning: "+m.Name+": "+strings.TrimSpace(string(warning))))
		}
		return nil
	})
	if r.Backup == nil {
		return err
	}
	args := []string{"volume", "restore", "--yes", "--all"}
	for _, name := range r.Backup.Nodes {
		if !slices.ContainsFunc(r.Cluster.Machines(), func(m config.Machine) bool { return strings.EqualFold(m.Name, name) }) {
			args = append(args, "--lost", name)
		}
	}
	fmt.Fprintln(r.Progress, "restoring the volumes")
	out, failed := r.lead().quiet().hactl(ctx, "", args...)
	for line := range strings.Lines(string(out)) {
		fmt.Fprintln(r.Progress, plain.Text(strings.TrimSpace(line)))
	}
	r.result.setHealth(r.leadName(), r.settle(ctx, r.status(ctx)))
	return errors.Join(err, fault(r.leadName(), failed))
}

// nodesIn returns the nodes that the cluster.yaml among a backup's files names.
func nodesIn(files map[string][]byte) (names []string) {
	file := layout.Layout{}.ConfigFile()
	if c, err := config.Parse(file, files[strings.TrimPrefix(file, "/")]); err == nil { // otherwise no node is taken for lost
		for _, m := range c.Machines() {
			names = append(names, strings.ToLower(m.Name))
		}
	}
	return names
}
