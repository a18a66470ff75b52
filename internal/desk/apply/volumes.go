package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// volumes looks after the copies of the nodes' volumes.
type volumes struct {
	*Config
	machines map[string]machine
	found    *findings
	lead     *leadMaster
	plan     *plan.Plan
	result   *Result
}

// protect gives the nodes restic, if the file asks for copies of the volumes. After a restore, it brings the volumes back.
func (v *volumes) protect(ctx context.Context) error {
	if !v.Cluster.Addons.Storage.Backup.On() || v.Adopt != "" {
		return nil
	}
	nodes := slices.DeleteFunc(v.Cluster.Machines(), func(m config.Machine) bool {
		facts, asked := v.found.Machines[m.Name]
		return !asked || facts.Down || v.plan.Skipped[m.Name] != "" || !v.isNode(m)
	})
	err := each(v.Parallel, nodes, func(m config.Machine) error {
		warning, err := v.machines[m.Name].call(ctx, strings.NewReader(""), "install", "restic")
		if err != nil {
			return fault(m.Name, fmt.Errorf("addons.storage.backup needs restic 0.14 or later; install it there, and run the same command again: %w", err))
		}
		if len(warning) > 0 {
			fmt.Fprintln(v.Progress, plain.Line("warning: "+m.Name+": "+strings.TrimSpace(string(warning))))
		}
		return nil
	})
	if v.Backup == nil {
		return err
	}
	args := []string{"volume", "restore", "--yes", "--all"}
	for _, name := range v.Backup.Nodes {
		if !slices.ContainsFunc(v.Cluster.Machines(), func(m config.Machine) bool { return strings.EqualFold(m.Name, name) }) {
			args = append(args, "--lost", name)
		}
	}
	fmt.Fprintln(v.Progress, "restoring the volumes")
	out, failed := v.lead.quiet().hactl(ctx, "", args...)
	for line := range strings.Lines(string(out)) {
		fmt.Fprintln(v.Progress, plain.Text(strings.TrimSpace(line)))
	}
	v.result.setHealth(v.lead.name, v.lead.settledStatus(ctx))
	return errors.Join(err, fault(v.lead.name, failed))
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
