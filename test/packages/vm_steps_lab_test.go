//go:build lab && vm

package packages

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/test/hosts/vm"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// strictUmask gives every login the umask 027, with and without sudo.
func (v *vmSite) strictUmask(s site) {
	v.run(s, "echo 'session optional pam_umask.so nousergroups umask=0027' | tee -a /etc/pam.d/common-session{,-noninteractive}")
	v.desk(s, fmt.Sprintf(`test "$(ssh %s 'umask; sudo sh -c umask' | xargs)" = '0027 0027'`, vm.Address()))
}

// apply runs the manual's command.
func (v *vmSite) apply(s site) { v.desk(s, block(s.t, "docs/apply.md", "hactl apply")) }

// application runs the manual's commands. kube-proxy hears of the pod later than kubectl does.
func (v *vmSite) application(s site) {
	all := commands(block(s.t, "docs/install.md", "--image=nginx"))
	for _, command := range all[:len(all)-1] {
		if strings.Contains(command, "--timeout") { // five minutes are meant for a real machine
			command = eventually(command)
		}
		v.desk(s, command)
	}
	v.serves(s)
}

// serves waits until the cluster is healthy and the manual's application answers.
func (v *vmSite) serves(s site) {
	s.t.Helper()
	all := commands(block(s.t, "docs/install.md", "--image=nginx"))
	v.desk(s, eventually(all[len(all)-1]+" | grep 'this is web'")+eventually("hactl status"))
}

// policy shows that the kernel's own modules enforce a NetworkPolicy.
func (v *vmSite) policy(s site) {
	const fetch = "kubectl exec client -- sh -c 'timeout 20 wget -qO- http://web || echo refused'"
	v.desk(s, `kubectl -n kube-system rollout status --timeout=20m daemonset/kube-network-policies
		echo '{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "closed"}, "spec": {"podSelector": {}}}' | kubectl apply -f -
		`+eventually(fetch+" | grep -x refused")+`for i in 1 2; do `+fetch+` | grep -x refused; done # not only slow
		`+"kubectl delete networkpolicy closed\n"+eventually(fetch+" | grep 'this is web'"))
}

// greedy reports its confinement, and then takes more memory than it may.
const greedy = `apiVersion: v1
kind: Pod
metadata: {name: greedy}
spec:
  nodeName: %s
  restartPolicy: Never
  containers:
  - name: busybox
    image: %s
    resources: {limits: {memory: 64Mi}}
    command: [sh, -c, 'cat /sys/fs/cgroup/memory.max /proc/self/attr/current; exec dd if=/dev/zero of=/dev/null bs=200M count=1']
`

func (v *vmSite) memoryLimit(s site) {
	v.desk(s, fmt.Sprintf("kubectl apply -f - <<'END'\n"+greedy+"END\n", v.node, images.BusyboxName))
	container := v.desk(s, eventually("kubectl get pod greedy -o 'jsonpath={..state.terminated.containerID}' | grep -oE '[0-9a-f]{64}'"))
	// Ask the kernel: containerd reports "Error" instead of "OOMKilled" if systemd removes the container's control group first.
	v.run(s, fmt.Sprintf("dmesg | grep 'oom-kill:constraint=CONSTRAINT_MEMCG.*task_memcg=.*%s'", container))
	said := v.desk(s, "kubectl logs greedy; kubectl delete pod greedy")
	if !strings.Contains(said, fmt.Sprint(64<<20)) || v.system == vm.Cloud && !strings.Contains(said, "apparmor.d (enforce)") {
		s.t.Errorf("the pod had no limit, or no AppArmor profile:\n%s", said)
	}
	v.run(s, "systemctl list-units --no-legend 'cri-containerd-*.scope' | grep -c scope") // the systemd driver
}

// restarts runs a command that ends this boot, and waits for the next.
func (v *vmSite) restarts(s site, command string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), slowPatience)
	defer cancel()
	old := must.Get(v.machine.BootID(ctx))(s.t)
	v.run(s, fmt.Sprintf("systemd-run --on-active=15 --timer-property=AccuracySec=1s sh -c %q", command))
	s.ok(v.machine.AwaitBoot(ctx, old))
}

// The machine comes back under another host name, as cloud-init or DHCP may give it.
func (v *vmSite) reboot(s site) {
	v.run(s, "echo renamed >/etc/hostname; echo 127.0.1.1 renamed >>/etc/hosts")
	v.restarts(s, "systemctl reboot")
	// A pod without a controller may have ended with the shutdown.
	v.desk(s, eventually("kubectl delete pod client --ignore-not-found --now")+eventually("kubectl run client --image=busybox -- sleep 3600"))
	v.serves(s)
}

// What the kernel had not written is lost. So that the proof is no race, the flusher sleeps, and the file
// has a file system of its own: unmounting a container's overlay syncs the root file system.
func (v *vmSite) powerCut(s site) {
	const mount = "mount -o loop /root/apart /mnt; "
	v.run(s, "sysctl vm.dirty_writeback_centisecs=360000; mke2fs -qt ext4 /root/apart 1G; "+mount+"echo lost >/mnt/unsynced")
	v.desk(s, "kubectl create configmap acknowledged")
	s.ok(v.machine.PowerOff(s.t.Context()))
	v.powerOn(s)
	v.run(s, mount+"test ! -s /mnt/unsynced; umount /mnt; rm /root/apart")
}

// What the API had acknowledged before the power cut is still there.
func (v *vmSite) lostNothing(s site) {
	v.serves(s)
	v.desk(s, "kubectl get configmap acknowledged")
}

// With kernel.panic=0, a kernel that has crashed hangs for ever, unless the watchdog resets the machine.
func (v *vmSite) hang(s site) {
	v.run(s, eventually("systemctl is-active hactl-etcd"))
	v.run(s, "cd /sys/class/watchdog/watchdog0; grep . identity max_timeout; grep -x active state; test $(cat timeout) -le $(cat max_timeout)")
	v.restarts(s, "sysctl kernel.panic=0; echo c >/proc/sysrq-trigger")
	console, err := v.machine.Console()
	if s.ok(err); !strings.Contains(console, "Kernel panic") || strings.Contains(console, "Rebooting in") {
		s.t.Error("the machine did not hang")
	}
}

// A patch release reaches the master and the kubelets by its number in cluster.yaml.
func (v *vmSite) upgrade(s site) {
	mirror := s.mirrorForHosts()
	v.run(s, fmt.Sprintf("echo '%s' >/etc/ssl/certs/mirror.pem", mirror.CA))
	patched := s.publish(mirror, programs.NextPatch(programs.Kube), programs.NextPatch(programs.Node))
	s.ok(images.OpenRegistry(s.Lab).Push(s.t.Context(), v.images(s, patched)...))
	flags := "--kube-release-url " + mirror.URL + " --accept-outage" // the pods have no other node
	if v.node == "m1" {
		flags += " --ignore Cluster" // the emulated master answers too late for the check of its health
	}
	v.desk(s, fmt.Sprintf(`rm -f prod.age; hactl backup save --context prod prod.age; kubectl delete pod client --ignore-not-found --wait=false
		sed -i /^kubernetes:/d cluster.yaml; echo 'kubernetes: {version: %s}' >>cluster.yaml
		%s %s`, patched, applyAll, flags))
	v.desk(s, fmt.Sprintf("kubectl get --raw /version | grep -F %[1]s; kubectl get node %[2]s | grep -v SchedulingDisabled | grep -F %[1]s", patched, v.node))
	v.desk(s, "kubectl run client --image=busybox -- sleep 3600")
	v.serves(s)
}

// The control plane has come up at its first attempt, however slowly.
func (v *vmSite) nothingRestarted(s site) {
	const units = "hactl-etcd kube-apiserver hactl-lb hactl-agent podmaster@kube-scheduler podmaster@kube-controller-manager"
	v.run(s, "cat /proc/pressure/cpu; systemctl show -p Id,CPUUsageNSec kubelet "+units)
	if got := v.run(s, "systemctl show -P NRestarts "+units+" | xargs"); got != "0 0 0 0 0 0" {
		s.t.Errorf("restarts of %s: %s", units, got)
	}
	if got := v.run(s, "journalctl -u 'podmaster@*' | grep -c 'the command runs'"); got != "2" {
		s.t.Errorf("the scheduler and the controller manager were started %s times, want once each", got)
	}
}

// leftovers lists what a reset must remove, and a reboot must not bring back.
const leftovers = `pgrep -a '^(hactl|podmaster|kube|containerd-shim|pause|podwork|flanneld|coredns)' || true
	ls -d /var/lib/hactl/* /etc/kubernetes/pki/* /var/lib/kubelet/pods/* /etc/cni/net.d/* /sys/class/net/{cni0,flannel.1} \
		/etc/systemd/system/{hactl*,kube-*,podmaster*,kubelet.service,kubelet.service.d/*} /etc/systemd/system.conf.d/*hactl* 2>/dev/null || true
	grep /var/lib/kubelet /proc/mounts || true
	grep -Hx active /sys/class/watchdog/*/state || true`

func (v *vmSite) isClean(s site) {
	s.t.Helper()
	if left := v.run(s, leftovers); left != "" {
		s.t.Errorf("left on the machine:\n%s", left)
	}
}
