//go:build lab

package whole

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
)

// ledger has an ext4 filesystem on a device that both workers see. Nothing locks a former owner out.
const ledger = `apiVersion: v1
kind: PersistentVolume
metadata: {name: san}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: san
  local: {path: /srv/disk, fsType: ext4}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [w1, w2]}]}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger}
spec:
  selector: {matchLabels: {app: ledger}}
  template:
    metadata: {labels: {app: ledger}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: c, image: ` + images.BusyboxName + `, command: [sleep, "86398"], volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], storageClassName: san, resources: {requests: {storage: 1Gi}}}}
`

// The master is tainted, and so takes none of the two workers' pods.
func TestFencingHarmsNoData(t *testing.T) {
	ctx, disk := t.Context(), filepath.Join(t.TempDir(), "disk")
	run := func(name string, args ...string) string {
		out, err := exec.Command(name, args...).CombinedOutput()
		return site{t: t}.must(string(out), err)
	}
	run("mkfs.ext4", "-q", disk, "64M")
	// Each worker has a loop device of its own, and so its own cache of the filesystem, like a machine on a SAN.
	lab := hosts.Config{Packages: []string{"e2fsprogs"}}
	for _, w := range []string{"w1", "w2"} {
		device := run("losetup", "--find", "--show", disk)
		t.Cleanup(func() { run("losetup", "--detach", device) })
		lab.Binds = append(lab.Binds, hosts.Bind{Source: device, Target: "/dev/disk-" + w, Writable: true})
	}
	s := prepared(t, Options{Masters: 1, Workers: 2, Lab: lab, Config: onlyAPI + "nodeFailover: fence\naddons: {metrics: {enabled: false}}\n"})
	for _, w := range s.Workers {
		s.sh(w, "ln -s /dev/disk-"+w+" /srv/disk")
		s.ok(node.Watchdog(ctx, s.host(w)))
	}
	s.start()
	s.apply(ledger + Workloads("w1"))
	// The CronJob is overdue, and so does not wait for the next minute.
	s.kubectl("-n", "work", "patch", "cronjob/report", "--subresource=status",
		"-p", fmt.Sprintf(`{"status": {"lastScheduleTime": %q}}`, time.Now().Add(-2*time.Minute).Format(time.RFC3339)))
	step := func(name string, do func(outage)) { s.step(name, func(s site) { do(outage{site: s}) }) }
	step("a break between the master and all workers, and a restore", outage.loseAllWorkers)
	step("a block volume", func(o outage) {
		o.moveBlockVolume()
		run("e2fsck", "-fn", disk)
		if files := run("debugfs", "-R", "ls", disk); strings.Count(files, "new") != 4 || strings.Contains(files, "old") {
			o.t.Errorf("the volume has: %s", files)
		}
	})
	step("a fenced node without a valid certificate joins again", func(o outage) {
		o.promises("w2", `"seconds"`)
		o.sh("w2", "systemctl stop kubelet; echo expired >/var/lib/kubelet/pki/kubelet-client-current.pem")
		o.ok(o.host("w2").PowerOff(ctx))
		o.says("fence", "get", "node", "w2", "-o", "jsonpath={.spec.taints[*].value}")
		o.says("Unknown", "get", "node", "w2", "-o", `jsonpath={.status.conditions[?(@.type=="Ready")].status}`) // a ready node's name is taken
		w2, booted := o.host("w2"), make(chan error, 1)
		go func() { booted <- w2.PowerOn(ctx) }() // the boot is not complete while the kubelet waits
		o.prints("w2", "start-pre", "systemctl show -P SubState kubelet")
		o.hactl("w2", "join", "--worker", o.hactl("m1", "token", "create", "--worker", "--node", "w2"))
		o.ok(<-booted)
		o.await()
		o.sh("w2", "systemctl is-active kubelet")
	})
	step("a worker that has promised leaves", func(o outage) {
		o.promises("w2", `"seconds":11`)
		o.hactl("w2", "leave", "--drain", "--yes")
		o.hasNoFencer("w2")
	})
}

func (o outage) promises(name, words string) {
	o.says(words, "get", "node", name, "-o", "jsonpath={.metadata.annotations.hactl/fence}")
}

func (o outage) loseAllWorkers() {
	list, before := []string{"-n", "work", "get", "pods", WorkloadColumns + Restarts}, ""
	o.until("the workloads", func() error {
		before = o.kubectl(list...)
		if strings.Count(before, "True") != WorkloadPods {
			return errors.New(before)
		}
		return nil
	})
	o.promises("w1", `"seconds"`)
	o.promises("w2", `"seconds"`)
	goOn := o.goOn("^sleep 8639", o.Workers...)
	o.ok(o.Partition(o.t.Context(), o.Masters, o.Workers))
	o.lasts(20 * time.Second)
	o.ok(o.Heal(o.t.Context()))
	o.says(before, list...)
	goOn()
	o.hactl("m1", "backup", "save", "/root/prod.age")
	o.hactl("m1", "restore", "--yes", "--skip-test-restore", "/root/prod.age")
	o.says(before, list...)
	goOn()
	o.kubectl("delete", "namespace", "work")
}

// moveBlockVolume ends with a volume that neither worker has mounted. Its second owner has replaced one file by four.
func (o outage) moveBlockVolume() {
	where := []string{"get", "pod", "ledger-0", "-o", "jsonpath={.status.phase} {.spec.nodeName}"}
	lost := strings.Fields(o.says("Running", where...))[1]
	other := map[string]string{"w1": "w2", "w2": "w1"}[lost]
	mounted := func(host string) error {
		if mounts := o.sh(host, "grep kubernetes.io/local-volume /proc/1/mounts || true"); mounts != "" {
			return fmt.Errorf("%s has mounted %s", host, mounts)
		}
		return nil
	}
	o.kubectl("exec", "ledger-0", "--", "sh", "-c", "cd /data && echo a >old && sync old .")
	o.promises(lost, `"reset":true`)
	if mounted(lost) == nil {
		o.t.Fatal("the volume is not on the device")
	}
	o.ok(o.Isolate(o.t.Context(), lost, false))
	o.says("Running "+other, where...)
	o.says("out-of-service", "get", "node", lost, "-o", "jsonpath={.spec.taints[*].key}")
	if err := mounted(lost); err != nil {
		o.t.Error(err)
	}
	o.kubectl("exec", "ledger-0", "--", "sh", "-c", "cd /data && rm old && for i in 1 2 3 4; do echo b >new$i; done && sync new* .")
	o.kubectl("delete", "statefulset", "ledger")
	o.until("the new owner to unmount", func() error { return mounted(other) })
	o.ok(o.Heal(o.t.Context()))
	o.until("the old owner to be without it", func() error { return mounted(lost) })
	o.says("<>", "get", "node", lost, "-o", "jsonpath=<{.spec.taints}>")
}
