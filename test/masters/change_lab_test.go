//go:build lab

package masters

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Each change is applied on all masters at once, by the same command everywhere.
func TestAChangedConfigurationEverywhereAtOnce(t *testing.T) {
	m := controlPlane.Copy(t)
	w := m.writer(t, three...)
	settings := ""
	// change wants exactly these units restarted, never two of a kind at a time, and no new connection refused.
	change := func(t *testing.T, to string, restarted ...string) {
		settings = to
		before := map[string]map[string]gap{"hactl-etcd": {}, "kube-apiserver": {}, "hactl-lb": {}}
		for unit := range before {
			for _, n := range three {
				before[unit][n] = m.lastGap(t, n, unit)
			}
		}
		stop := m.ask(t, "m2")
		m.apply(t, settings, three...)
		stop()
		w.progress(t, "after the change")
		for unit := range before {
			var gaps []gap
			for _, n := range three {
				g, want := m.lastGap(t, n, unit), slices.Contains(restarted, unit)
				if want == (g == before[unit][n]) {
					t.Errorf("%s on %s: restarted: %v, want %v", unit, n, !want, want)
				}
				if want && unit != "hactl-lb" && slices.ContainsFunc(gaps, g.overlaps) { // a balancer's socket stays open
					t.Errorf("%s was restarted on two masters at a time: %v, %v", unit, g, gaps)
				}
				gaps = append(gaps, g)
			}
		}
	}

	const timers = "loadBalancer: {check: {every: 700ms}}\netcd:\n  heartbeat: 150ms\n  election: 1500ms\n"
	t.Run("timers", func(t *testing.T) {
		before := m.mainPIDs(t, "hactl-lb")
		change(t, timers, "hactl-etcd")
		for i, now := range m.mainPIDs(t, "hactl-lb") {
			if now == before[i] {
				t.Errorf("the balancer of %s has no successor", three[i])
			}
		}
	})
	t.Run("a file that the sandboxes must hide", func(t *testing.T) {
		for _, n := range three {
			m.write(t, n, "/etc/hactl/s3", "[default]\naws_access_key_id = id\naws_secret_access_key = key\n", 0o600)
		}
		change(t, timers+"  backup: {s3: {credentialsFile: /etc/hactl/s3}}\n", "hactl-etcd", "kube-apiserver", "hactl-lb")
	})
	w.lost(t)

	t.Run("a master's new address, and a virtual one that other software moves", func(t *testing.T) {
		at := map[string]string{"m1": m.changeAddress(t, "m1")}
		m.configureAt(t, at, settings+"frontDoor: {host: "+virtualIP+", virtual: true}\n", three...)
		m.bootstrap(t, three)
		for i, n := range three {
			if i > 0 {
				m.shell(t, three[i-1], "ip address del "+virtualIP+"/24 dev host0")
			}
			m.shell(t, n, "ip address add "+virtualIP+"/24 dev host0")
			for _, client := range three {
				m.shell(t, client, "ip neighbour flush dev host0")
				m.kubectlOn(t, client, "--server", "https://"+virtualIP+":6443", "get", "namespaces")
			}
		}
		m.healthy(t, three...)
	})
}

// gap is a period in which a unit was not active, in microseconds of the clock that all hosts
// share.
type gap struct {
	host     string
	from, to int64
}

func (g gap) overlaps(other gap) bool { return g.from < other.to && other.from < g.to }

// lastGap returns the time between a unit's last stop and its start.
func (m *masters) lastGap(t *testing.T, host, unit string) gap {
	t.Helper()
	g := gap{host: host}
	for property, at := range map[string]*int64{"ActiveExitTimestampMonotonic": &g.from, "ActiveEnterTimestampMonotonic": &g.to} {
		*at = must.Get(strconv.ParseInt(strings.TrimSpace(m.shell(t, host, "systemctl show -P "+property+" "+unit).stdout), 10, 64))(t)
	}
	if g.to <= g.from {
		t.Fatalf("%s of %s: left at %d, active again at %d", unit, host, g.from, g.to)
	}
	return g
}
