//go:build lab

package packages

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/test/bucket"
)

// continuousBackup is the part of a journey in which every change goes to a bucket at the desk.
type continuousBackup struct {
	*journey
	s3 bucket.Server
}

// configure comes before the cluster is created. The lab needs bucket.Program.
func (c *continuousBackup) configure(s site) {
	for _, h := range c.masters {
		c.s3.Equip(s.t, h)
	}
	setting := strings.Replace(c.s3.Setting(), "to: [", `continuous: true, to: ["dir:///var/backups/hactl", `, 1)
	s.must("desk", atDesk("cat >>cluster.yaml <<'END'\n"+setting+"END\n"))
}

// writer notes each write that was acknowledged, with the time.
const writer = `for i in $(seq 100000); do
	kubectl --request-timeout=2s create configmap w$i -n writer >/dev/null 2>&1 || exit 0
	echo "w$i $(date +%s%3N)" >>acknowledged
done`

// lossUnderAWriter takes the power from all masters at once, restores them from the bucket, and counts what is gone.
func (c *continuousBackup) lossUnderAWriter(s site) {
	s.says("desk", atDesk("hactl status"), "continuous backup: the loss of all masters would now cost")
	s.write(s.named("desk"), "/root/writer", []byte(atDesk(writer)), 0o600)
	s.must("desk", atDesk("kubectl create namespace writer; : >acknowledged; systemd-run --unit writer sh /root/writer"))
	// It has to write for longer than the goal, or losing all its writes would pass.
	s.says("desk", `awk 'NR == 1 {first = $2} END {if ($2 - first > 7000) print "enough"}' /root/acknowledged`, "enough")
	var cuts errgroup.Group
	for _, h := range c.masters {
		cuts.Go(func() error { return h.PowerOff(s.t.Context()) })
	}
	s.ok(cuts.Wait())
	s.must("desk", "systemctl stop writer || true")
	c.totalLoss(s)

	restore := block(s.t, "docs/disaster.md", "--to latest")
	c.manual.applyRestore = fmt.Sprintf("export '%s'\n", strings.Join(c.s3.Environment(s.t, s.Host(5)), "' '")) + strings.Replace(restore, "s3://bucket/prefix", "'"+bucket.Place+"'", 1)
	c.applyRestore(s)

	kept := strings.Fields(s.must("desk", atDesk("kubectl get configmaps -n writer -o jsonpath='{.items[*].metadata.name}'")))
	var all, gone int
	var lastKept, last time.Time
	for line := range strings.Lines(string(s.read(s.Host(5), "/root/acknowledged"))) {
		var name string
		var at int64
		_, err := fmt.Sscan(line, &name, &at)
		s.ok(err)
		switch all, last = all+1, time.UnixMilli(at); {
		case !slices.Contains(kept, name):
			gone++
		case gone > 0:
			s.t.Errorf("%s is there, but an earlier write is not", name)
		default:
			lastKept = last
		}
	}
	s.t.Logf("measure: the loss of all masters: %d of %d acknowledged writes are gone, those of the last %.1fs", gone, all, last.Sub(lastKept).Seconds())
	if last.Sub(lastKept) > 5*time.Second {
		s.t.Error("that is more than the goal of 5 s")
	}
	s.must("desk", atDesk("kubectl delete configmap after-the-backup")) // it is newer than the full backup
}
