//go:build lab && vm

package packages

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/hosts/vm"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/whole"
)

// TestVMPause copies the volume of a pod that never stops writing, on a worker with cgroup2, the systemd driver and ext4.
// Its master is a container, which also runs the add-ons.
func TestVMPause(t *testing.T) {
	v, s := setOutVMWith(t, vm.Cloud, "w1", hosts.Config{Names: []string{"m1"}, Binds: append(resticArchive(t), bucket.Program(t))})
	s3 := bucket.ServeVolumes(t, s.Lab, s.named("desk")[0])
	s3.Equip(t, s.Host(1))
	s.resume([]step{
		{"a desk", v.furnish},
		{"first boot", v.firstBoot},
		{"a cluster", func(s site) {
			v.writeFile(s, s.Host(1).Address(), fmt.Sprintf("workers: [{name: w1, address: %s}]", vm.Address()), "mastersAsNodes: schedulable",
				"addons: {metrics: {enabled: false}, storage: {enabled: true, "+volumeBackup(s3, longPause)+"}}")
			s.serve(must.Get(whole.Images(s.must("desk", "cat /root/cluster.yaml")))(s.t)...)
			v.apply(s)
		}},
		{"a pod that writes", func(s site) {
			v.desk(s, "kubectl cordon m1; kubectl create namespace guestbook; kubectl -n guestbook apply -f - <<'END'\n---\n"+storeClaim+"\nEND")
			s.startCounter(slowPatience)
			v.run(s, `findmnt -no FSTYPE -T /opt/local-path-provisioner/pvc-*/z | grep -x ext4
				grep '^0::/kubepods.slice/.*/cri-containerd-.*\.scope$' /proc/$(pgrep -f '^sh -c if test -e z')/cgroup`)
		}},
		{"it is paused, and goes on", func(s site) { s.counterIsPausedAndGoesOn(slowPatience) }},
		{"the copy is of one instant", func(s site) {
			s.saysVolumeRestored(v.desk(s, "hactl volume restore --claim guestbook/store --at '1s ago' --yes"))
			s.counterFindsOneInstant(slowPatience)
		}},
	})
}
