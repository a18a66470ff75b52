//go:build lab

package masters

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Every master has the changes in its own directory. The cluster is taken back to a moment, and the first master's
// command, whose moment is relative, is killed on the way.
func TestRollBackToAMoment(t *testing.T) {
	m := up(t, 3)
	m.configureAt(t, nil, "etcd: {backup: {continuous: true}}\n", three...)
	m.bootstrap(t, three)
	// Whichever way an agent ends, exactly one process goes on.
	m.shell(t, "m2", "systemctl restart hactl-agent")
	m.shell(t, "m3", "systemctl kill --signal KILL hactl-agent")
	stored := func(host string, revision int64) {
		testwait.For(t, fmt.Sprintf("revision %d on %s", revision, host), patience, func() error {
			var latest struct{ To struct{ Revision int64 } }
			o := m.run(t.Context(), host, "backup", "verify", "-o", "json", "--to", "latest")
			if o.code != 0 || json.Unmarshal([]byte(o.stdout), &latest) != nil || latest.To.Revision < revision {
				return fmt.Errorf("%v", o)
			}
			return nil
		})
	}
	create := func(name string) {
		o := m.admin(t, "m1", "create", "configmap", name, "-o", "jsonpath={.metadata.resourceVersion}")
		revision := must.Get(strconv.ParseInt(o.stdout, 10, 64))(t)
		for _, n := range three {
			stored(n, revision)
		}
	}
	for _, n := range three {
		stored(n, 1)
	}
	create("wanted")
	for _, n := range three {
		m.awaitScript(t, n, "test $(pgrep -c -f '^[^ ]*hactl backup stream') = 1")
	}
	create("a-second-later")
	relative := []string{"restore", "--yes", "--skip-test-restore", "--to", "0s ago"}
	m.killAt(t, "m1", "quiet:done", relative...)
	var journal struct{ Restore struct{ Moment string } }
	must.Do(t, json.Unmarshal(m.read(t, "m1", "/var/lib/hactl/bootstrap.json"), &journal))
	m.admin(t, "m2", "create", "configmap", "too-late").must(t)

	outcomes := make([]outcome, len(three))
	together(three, func(i int, n string) {
		args := []string{"restore", "--yes", "--to", journal.Restore.Moment}
		if n == "m1" {
			args = relative
		}
		outcomes[i] = m.run(t.Context(), n, args...)
	})
	for _, o := range outcomes {
		if o.code != 0 || !regexp.MustCompile(`as of .* UTC \(.*\), revision \d+`).MatchString(o.stderr) {
			t.Fatal(o)
		}
	}
	t.Log(outcomes[0])
	for _, n := range three {
		if got := m.admin(t, n, "get", "configmaps", "-o", "name").stdout; !strings.Contains(got, "/wanted") || strings.Contains(got, "too-late") {
			t.Errorf("%s has %s", n, got)
		}
	}
	create("after-the-restore")
	t.Log(m.must(t, "m1", "backup", "verify", "--restore", "--to", "latest"))
	m.healthy(t, three...)
}
