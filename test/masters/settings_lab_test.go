//go:build lab

package masters

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/testwait"
)

// The agent restarts when the configuration is edited. Such restarts are no failures: status does
// not warn about them, however many there are.
func TestEditsAreNoFailures(t *testing.T) {
	m := shared(t)
	const file = "/etc/hactl/cluster.yaml.d/every.yaml"
	for _, edit := range []string{"echo 'watchdog: {every: 2s}' >", "echo 'watchdog: {every: 3s}' >", "rm "} {
		before := m.mainPID(t, "m1", "hactl-agent")
		m.shell(t, "m1", "mkdir -p /etc/hactl/cluster.yaml.d; "+edit+file)
		testwait.For(t, "another agent", patience, func() error {
			if now := m.mainPID(t, "m1", "hactl-agent"); now == before || now == 0 {
				return fmt.Errorf("it is process %d", now)
			}
			return nil
		})
		m.healthy(t, three...) // by then the agent has read its configuration
	}
	if n := m.shell(t, "m1", "systemctl show -P NRestarts hactl-agent").stdout; n != "0\n" {
		t.Errorf("restarts of the agent: %s", n)
	}
}
