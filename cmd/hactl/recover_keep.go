package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/recovery"
)

// keepJSON is what `recover --keep -o json` prints: a contract, see docs/backup.md.
type keepJSON struct {
	Masters []recovery.Master `json:"masters"`
	recovery.Choice
	DryRun bool `json:"dryRun,omitempty"`
}

// recoverKeep makes one cluster of masters with different histories.
func recoverKeep(ctx context.Context, c *cli.Context, e *env, cfg recovery.Config, asJSON bool) error {
	name := c.String("keep")
	if len(cfg.Lost) > 0 {
		return exitcode.Errorf(exitcode.Usage, "--keep and --lost exclude each other").WithHint("hactl status says which one applies")
	}
	if l, here := cfg.Locals[name]; here {
		cfg.Self, cfg.Layout = name, l
	}
	ms, err := recovery.Survey(ctx, cfg.Cluster, cfg.Layout, cfg.Locals)
	if err != nil {
		return err
	}
	choice, err := recovery.Choose(ms, name)
	if err != nil {
		return err
	}
	if choice.Recover && name != cfg.Self {
		return exitcode.Errorf(exitcode.Refused, "the data of %s must be recovered where they are", name).WithHint("on %[1]s: hactl recover --keep %[1]s", name)
	}
	if !asJSON {
		if err := printHoldings(e.stdout, ms); err != nil {
			return err
		}
	}
	out, discard := keepJSON{ms, choice, c.Bool("dry-run")}, strings.Join(choice.Discard, ", ")
	cfg.Say("Keep the data of %s. Discard what was written only on %s; it stays there, in etcd.replaced-*", strings.Join(choice.Keep, ", "), discard)
	for _, ahead := range recovery.Ahead(ms, name) {
		cfg.Say("Warning: %[1]s has diverged too, and has later writes than %[2]s, which this discards. To keep them, on %[1]s: hactl recover --keep %[1]s", ahead, name)
	}
	if len(choice.Silent) > 0 {
		cfg.Say("No answer from %s: run hactl status when it is back", strings.Join(choice.Silent, ", "))
	}
	if out.DryRun {
		cfg.Say("dry run: nothing was changed")
	} else if done, err := keepChosen(ctx, c, e, cfg, out); err != nil || !done {
		return err
	}
	if asJSON {
		return writeJSON(e.stdout, out)
	}
	return nil
}

func keepChosen(ctx context.Context, c *cli.Context, e *env, cfg recovery.Config, plan keepJSON) (done bool, err error) {
	discard := strings.Join(plan.Discard, ", ")
	if !c.Bool("yes") {
		if yes, err := confirm(e, fmt.Sprintf("Discard the data of %s?", discard)); err != nil || !yes {
			return false, err
		}
	}
	manager, err := localManager(cfg.Layout, cfg.Cluster)
	if err != nil {
		return false, err
	}
	defer manager.Close()
	cfg.Manager = manager
	if err := recovery.Keep(ctx, cfg, plan.Masters, plan.Choice); err != nil {
		return false, etcdError(err)
	}
	cfg.Say("Next: hactl status. Then restart kubelet, and the pods that watch the API, on the nodes that used the API server of %s", discard)
	return true, nil
}
