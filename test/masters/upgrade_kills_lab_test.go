//go:build lab && matrix

package masters

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// upgradeEntries returns everything that a part of an upgrade writes, in order, as HACTL_TEST_KILL_AT
// names it: the record in etcd when it begins and ends, the programs in use, the version in the
// configuration, and the journal of the restarts.
func upgradeEntries(part upgrade.Part) []string {
	all := []string{string(part) + ":" + steps.Begun}
	if part == upgrade.Controllers { // the last part
		all = append(all, "version:"+steps.Begun, "version:"+steps.Done)
	}
	if part != upgrade.Programs {
		all = append(all, string(part)+"/restart:"+steps.Begun)
		for _, e := range entries([]string{journal.StepFiles, journal.StepUnits, journal.StepStart, journal.StepServe}) {
			all = append(all, string(part)+"/"+e)
		}
	}
	return append(all, string(part)+":"+steps.Done)
}

// The work of an upgrade is killed after each thing that it writes: in each part, on each master after
// a third of them. It continues by itself, and no write is lost.
func TestUpgradeKilledAtEachStep(t *testing.T) {
	m, before, version := upgradable(t)
	w := m.writer(t, three...)

	at := map[string][]string{}
	for _, part := range []upgrade.Part{upgrade.Programs, upgrade.APIServer, upgrade.Controllers} {
		all := upgradeEntries(part)
		for i, host := range three {
			at[host] = append(at[host], all[len(all)*i/3:len(all)*(i+1)/3]...)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var killers sync.WaitGroup
	for host, entries := range at {
		killers.Go(func() { m.killWork(t, ctx, host, entries) })
	}
	m.upgrade(t, version, "/opt/hactl/between")()
	time.AfterFunc(patience, stop)
	killers.Wait()

	m.runs(t, version, three...)
	m.emulates(t, before)
	m.healthy(t, three...)
	w.progress(t, "after the upgrade")
	w.lost(t)
}

// killWork makes the work that a host's agent starts kill itself at each of the entries, one after
// the other.
func (m *masters) killWork(t *testing.T, ctx context.Context, host string, entries []string) {
	o := m.command(ctx, host, append([]string{"sh", "-c", `for at do
	systemctl set-environment HACTL_TEST_KILL_AT=$at # units that start from now on have it
	until journalctl --no-pager -o cat -u hactl-upgrade | grep -qx "killed at $at"; do sleep 1; done
	echo $at
done
systemctl unset-environment HACTL_TEST_KILL_AT`, "sh"}, entries...)...)
	if killed := strings.Fields(o.stdout); o.code != 0 || !slices.Equal(killed, entries) {
		t.Errorf("%s was killed at %v, want %v: %v", host, killed, entries, o)
	}
}
