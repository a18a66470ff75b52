package apply

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// health puts into the result how the run leaves the cluster.
type health struct {
	*Config
	found  *findings
	lead   *leadMaster
	result *Result
}

// afterTasks replaces the health that the survey has found.
func (h *health) afterTasks(ctx context.Context) error {
	if h.Adopt == plan.AdoptPlan || h.Adopt == plan.AdoptUndo { // the cluster is kubeadm's
		h.result.setHealth("", nil)
	} else {
		h.result.setHealth(h.lead.name, h.lead.settledStatus(ctx))
	}
	return nil
}

// recheck makes sure of a cluster that the survey has found down.
func (h *health) recheck(ctx context.Context) error {
	if h.result.Health == status.Down {
		h.result.setHealth(h.lead.name, h.lead.settle(ctx, h.found.Status))
	}
	return nil
}

// finish waits for all enabled add-ons and for the ingress, also if the run has changed nothing, and then takes the
// cluster's health. No pod runs in a practice copy, and an adoption changes no pod.
func (h *health) finish(ctx context.Context) error {
	if h.Adopt != "" || h.Cluster.IsPractice() || h.result.Health == status.Down {
		return nil
	}
	q := addon.Request{Name: "all", All: true, Restored: h.Backup != nil}
	for _, entry := range h.Cluster.Addons.Own {
		if entry.Helm != "" && entry.Waits() {
			q.Releases = append(q.Releases, releaseOf(entry).String())
		}
	}
	reply, err := h.lead.syncAddon(ctx, addon.Wait, q)
	switch {
	case err != nil && !errors.Is(err, errNoSync) && !older.LacksCommand(err, "addon"):
		return err
	case err != nil || reply.Unready == nil:
		h.result.note("the hactl on %s is too old to wait for the built-in add-ons", h.lead.name)
	default:
		h.result.Notes, h.result.Unready = append(h.result.Notes, reply.Notes...), h.result.Unready+*reply.Unready
	}
	if h.result.Changed || h.result.Health != status.Healthy {
		h.result.setHealth(h.lead.name, h.lead.settledStatus(ctx))
	}
	return nil
}
