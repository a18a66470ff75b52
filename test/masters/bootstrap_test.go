//go:build lab

package masters

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/test/testwait"
)

// No machine founds the cluster without the late one, or with one that has another token. Then all continue,
// although two are killed on the way. Package bootstrap tests every entry of the journal, and the other refusals.
func TestOneIsLate(t *testing.T) {
	m := up(t, 3)
	m.configure(t, three...)
	m.refused(t, "m1", 2, "does not have the address", "bootstrap", "--name", "m2")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	begin := func(host, says string, kills ...string) {
		wg.Go(func() {
			for _, at := range kills {
				m.killedAt(t, host, at, "bootstrap")
			}
			if o := m.run(t.Context(), host, "bootstrap"); o.code != 0 || !strings.Contains(o.stderr, says) {
				t.Errorf("want success and %q: %v", says, o)
			}
		})
	}
	begin("m1", "", "secrets:done", "etcd:begun", "start:begun")
	begin("m2", "m3 not here yet")
	for _, n := range three[:2] {
		testwait.For(t, n+" to wait at the secrets", patience, func() error { return m.at(t, n, journal.StepSecrets) })
	}
	m.refused(t, "m1", 3, "another hactl bootstrap", "bootstrap")

	const token = "/etc/hactl/token"
	m.write(t, "m3", token, m.must(t, "m3", "token", "create").stdout, 0o600)
	m.refused(t, "m3", 6, "another token", "bootstrap", "--timeout", "20s")
	m.write(t, "m3", token, string(m.read(t, "m1", token)), 0o600)
	begin("m3", "", "units:done", "intent:done", "serve:begun")
	wg.Wait()
	m.stand(t, three)
}

// at returns an error unless the journal of a host is at the step.
func (m *masters) at(t *testing.T, host, step string) error {
	return m.command(t.Context(), host, "cat", "/var/lib/hactl/bootstrap.json").shows(fmt.Sprintf("%q", step))
}
