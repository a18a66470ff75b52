package apply

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// errNoSync is returned, wrapped, if a master's hactl lacks hactl addon sync.
var errNoSync = errors.New("is too old for add-ons in cluster.yaml")

// finish waits for all enabled add-ons and for the ingress, also if the run has changed nothing, and then takes the
// cluster's health. No pod runs in a practice copy, and an adoption changes none.
func (r *run) finish(ctx context.Context) error {
	if r.DryRun || r.Adopt != "" || r.Cluster.IsPractice() || r.result.Health == status.Down {
		return nil
	}
	q := addon.Request{Name: "all", All: true, Restored: r.Backup != nil}
	for _, entry := range r.Cluster.Addons.Own {
		if entry.Helm != "" && entry.Waits() {
			q.Releases = append(q.Releases, releaseOf(entry).String())
		}
	}
	reply, err := r.syncAddon(ctx, addon.Wait, q)
	switch {
	case err != nil && !errors.Is(err, errNoSync) && !older.LacksCommand(err, "addon"):
		return err
	case err != nil || reply.Unready == nil:
		r.note("the hactl on %s is too old to wait for the built-in add-ons", r.leadName())
	default:
		r.result.Notes, r.result.Unready = append(r.result.Notes, reply.Notes...), r.result.Unready+*reply.Unready
	}
	if r.result.Changed || r.result.Health != status.Healthy {
		r.result.setHealth(r.leadName(), r.settle(ctx, r.status(ctx)))
	}
	return nil
}
