//go:build lab

package packages

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
)

// continuousBackup is the part of a journey in which every change goes to a bucket at the desk.
type continuousBackup struct {
	*journey
	s3 bucket.Server
}

// configure replaces the section etcd of the README's file. The lab needs bucket.Program.
func (c *continuousBackup) configure(s site) {
	for _, h := range c.masters {
		c.s3.Equip(s.t, h)
	}
	setting := strings.Replace(c.s3.Setting(), "to: [", `continuous: true, daily: 8, to: ["dir:///var/backups/hactl", `, 1)
	s.must("desk", atDesk("sed -i '/^etcd:/,/^$/c "+setting+"' cluster.yaml"))
}

func (c *continuousBackup) isRunning(s site) {
	s.says("desk", atDesk("hactl status || true"), "continuous backup: the loss of all masters would now cost")
}

// restoreToLatest returns the manual's command for the desk, with the bucket's keys.
func (c *continuousBackup) restoreToLatest(s site) string {
	keys := fmt.Sprintf("export '%s'\n", strings.Join(c.s3.Environment(s.t, s.Host(5)), "' '"))
	return keys + strings.Replace(block(s.t, "docs/disaster.md", "--to latest"), "s3://bucket/prefix", "'"+bucket.Place+"'", 1)
}

func (s site) powerOffAtOnce(machines []*hosts.Host) {
	var cuts errgroup.Group
	for _, h := range machines {
		cuts.Go(func() error { return h.PowerOff(s.t.Context()) })
	}
	s.ok(cuts.Wait())
}

// writer notes each write that was acknowledged, with the time. It goes on after one that was not.
const writer = `for i in $(seq 100000); do
	kubectl create configmap w$i -n writer >/dev/null || continue
	echo "w$i $(date +%s%3N)" >>acknowledged
done`

// lossUnderAWriter takes the power from all masters at once, and restores them from the bucket. What the bucket
// held must be back, without gaps. It prints how much is gone.
func (c *continuousBackup) lossUnderAWriter(s site) {
	c.isRunning(s)
	s.write(s.named("desk"), "/root/writer", []byte(atDesk(writer)), 0o600)
	s.must("desk", atDesk("kubectl create namespace writer; : >acknowledged; systemd-run --unit writer sh /root/writer"))
	// It has to write for longer than the goal, or the figure would always meet it.
	s.says("desk", `awk 'NR == 1 {first = $2} END {if ($2 - first > 7000) print "enough"}' /root/acknowledged`, "enough")
	latest := s.must("desk", "tail -1 /root/acknowledged | cut -d' ' -f1")
	history := s.says("m1", "hactl backup history -n writer --from '"+bucket.Place+"'", "configmap/"+latest)
	s.powerOffAtOnce(c.masters)
	s.must("desk", "systemctl stop writer || true")
	c.totalLoss(s)

	c.manual.applyRestore = c.restoreToLatest(s)
	c.applyRestore(s)
	s.healthy("m1")

	kept := strings.Fields(s.must("desk", atDesk("kubectl get configmaps -n writer -o jsonpath='{.items[*].metadata.name}'")))
	for _, stored := range regexp.MustCompile(`configmap/(w\d+)`).FindAllStringSubmatch(history, -1) {
		if !slices.Contains(kept, stored[1]) {
			s.t.Errorf("%s was in the bucket, but is not back", stored[1])
		}
	}
	var all, gone int
	var lastKept, last time.Time
	for line := range strings.Lines(string(s.read(s.Host(5), "/root/acknowledged"))) {
		var name string
		var at int64
		must.Get(fmt.Sscan(line, &name, &at))(s.t)
		switch all, last = all+1, time.UnixMilli(at); {
		case !slices.Contains(kept, name):
			gone++
		case gone > 0:
			s.t.Errorf("%s is there, but an earlier write is not", name)
		default:
			lastKept = last
		}
	}
	s.t.Logf("measure: the loss of all masters: %d of %d acknowledged writes are gone, those of the last %.1fs (goal: 5s)", gone, all, last.Sub(lastKept).Seconds())
	s.must("desk", atDesk("kubectl delete configmap after-the-backup")) // it is newer than the full backup
}
