package detour

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/sleep"
)

// Defragments reports whether a defragmentation of this member is under way or about to begin.
func (d *Detour) Defragments() bool { return d.busy.Load() }

// Bypass lets another member answer this one's clients, whose every read and write would wait for its slow disk.
// It returns when that is no longer needed, the other member fails, or a defragmentation takes over.
func (d *Detour) Bypass(ctx context.Context, needed func() bool) {
	if !needed() {
		return
	}
	to, err := d.helper(ctx, d.server())
	if err != nil {
		d.cfg.Logger.Debug("no other member serves this one's clients while its disk is slow", "member", d.cfg.Name, "err", err)
		return
	}
	defer to.Close()
	dest := newDestination(to, bypassMark)
	if !d.exchange("", dest) {
		return
	}
	d.cfg.Logger.Warn("another member serves this one's clients, because its disk is slow", "member", d.cfg.Name)
	for err == nil && sleep.For(ctx, detourTry) && dest.ctx.Err() == nil && needed() {
		err = d.tryHelper(ctx, to, bypassMark)
	}
	d.cfg.Logger.Info("the bypass of the slow disk has ended", "member", d.cfg.Name, "err", err)
	d.exchange(bypassMark, newDestination(nil, ""))
	select {
	case <-dest.drained():
	case <-time.After(drainTimeout):
	}
}

// isBypassed reports whether a bypass forwards a method's calls. Agents learn from the list's header which member is theirs.
// A snapshot would load the leader, and break off when the bypass ends.
func isBypassed(method string) bool {
	return method != etcdserverpb.Cluster_MemberList_FullMethodName && method != etcdserverpb.Maintenance_Snapshot_FullMethodName
}

// exchange sends clients to next, if their destination has that mark.
func (d *Detour) exchange(mark string, next *destination) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.destination.mark != mark {
		return false
	}
	d.replace(next)
	return true
}
