//go:build lab

package masters

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/test/testwait"
)

// Every drill's failure is repaired while clients go on, even if the command that caused it is
// killed and the agent that should repair it is gone. Afterwards everything that others need to
// understand the cluster is still there. With HACTL_FAULT_LONG, each action meets each part that it can.
func TestDrills(t *testing.T) {
	m := up(t, 3)
	// One drill fills m2's disk, so m2 gets a small one of its own.
	m.shell(t, "m2", "mkdir -p /var/lib/hactl && mount -t tmpfs -o size=640m,mode=700 tmpfs /var/lib/hactl")
	m.configure(t, three...)
	m.bootstrap(t, three, "--ignore-preflight", "DiskFsync,DiskSpace") // all hosts share one disk
	m.healthy(t, three...)

	t.Run("as in the manual", func(t *testing.T) {
		o := m.must(t, "m1", "drill", "run", "freeze-etcd-leader", "--yes", "--for=5s", "--report", "/root/report.html")
		t.Log(o)
		for _, words := range []string{"LONGEST GAP", "none is lost", "healthy again"} {
			if !strings.Contains(o.stdout, words) {
				t.Errorf("%q is missing", words)
			}
		}
	})

	for _, f := range drills() {
		t.Run(f.Name, func(t *testing.T) {
			args := []string{"drill", "run", f.Name, "--yes", "--for=5s", "--max-gap=1m", "--report=/root/report.html", "-o=json"}
			if f.Action == drill.FillDisk {
				m.shell(t, "m2", "test $(stat -f -c %T /var/lib/hactl) = tmpfs") // otherwise the drill would fill the disk of all hosts
				args = append(args, "--on=m2")
			}
			o := m.run(t.Context(), "m1", args...)
			var r drill.Report
			if err := json.Unmarshal([]byte(o.stdout), &r); err != nil || o.code != 0 || !r.Passed || len(r.Events) == 0 {
				t.Errorf("%v: %v", err, o)
				m.healthy(t, three...)
				return
			}
			for _, c := range r.Clients {
				t.Logf("measure: %s on %s: %s: longest gap %.2fs (%s), %d of %d failed %s", f.Name, r.Master, c.Client, c.Gap, c.Split, c.Failed, c.Sent, c.Why)
			}
			t.Logf("measure: %s: healthy %.1fs after the failure", f.Name, r.Well.Sub(r.Harmed).Seconds())
		})
	}

	t.Run("abandoned", func(t *testing.T) {
		m.abandon(t, "stop-apiserver", "m2", "systemctl is-active --quiet kube-apiserver")
		m.healthy(t, three...)
		m.abandon(t, "cut-network", "m3", "! nft list table inet hactl_drill")
		m.healthy(t, three...)
	})

	t.Run("support", func(t *testing.T) {
		if o := m.must(t, "m1", "support", "/root/support.tar.gz"); strings.Contains(o.stderr, "missing") || !strings.Contains(o.stderr, "m3/log/kube-apiserver.log") {
			t.Errorf("%v", o)
		}
		if o := m.command(t.Context(), "m1", "sh", "-c", "tar -xzOf /root/support.tar.gz --wildcards '*/m3/log/hactl-etcd.log' | wc -l"); strings.TrimSpace(o.stdout) == "0" {
			t.Errorf("the journal of m3 is not in it: %v", o)
		}
	})
}

// drills returns faults among which each action and each part occurs, beside the manual's. A podmaster is
// frozen in a way of its own.
func drills() []drill.Fault {
	seen := map[string]bool{string(drill.Freeze): true}
	return slices.DeleteFunc(drill.Faults(), func(f drill.Fault) bool {
		_, part, _ := strings.Cut(f.Name, "-")
		repeats := seen[string(f.Action)] && seen[part]
		seen[string(f.Action)], seen[part] = true, true
		return repeats && f.Name != "freeze-podmaster" && os.Getenv("HACTL_FAULT_LONG") == ""
	})
}

// abandon starts a drill and kills the command. If the failure can be repaired without an agent,
// the agent is stopped too. well is a command that succeeds on the master before the failure and
// after the repair.
func (m *masters) abandon(t *testing.T, name, on, well string) {
	t.Helper()
	killed := make(chan outcome, 1)
	go func() {
		killed <- m.command(t.Context(), "m1", "sh", "-c", fmt.Sprintf("echo $$ > /run/drill.pid; exec %s drill run %s --yes --on=%s --for=10s", hactl, name, on))
	}()
	is := func(want bool) {
		t.Helper()
		testwait.For(t, fmt.Sprintf("%v: %s", want, well), patience, func() error {
			if o := m.command(t.Context(), on, "sh", "-c", well); (o.code == 0) != want {
				return errors.New(o.String())
			}
			return nil
		})
	}
	is(false)
	m.shell(t, "m1", "kill -KILL $(cat /run/drill.pid)")
	<-killed
	began := time.Now()
	if name == string(drill.CutNetwork) {
		m.shell(t, on, "systemctl stop hactl-agent")
		defer m.shell(t, on, "systemctl start hactl-agent")
	}
	is(true)
	t.Logf("measure: %s healed %.0fs after the drill was killed", name, time.Since(began).Seconds())
	// Its namespace would keep the next drill from beginning.
	m.admin(t, "m1", "delete", "namespace", "--selector=hactl.dev/drill", "--wait=false").check(t)
}
