//go:build lab && vm

package packages

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts/vm"
	"github.com/hactl/hactl/test/identities"
	"github.com/hactl/hactl/test/programs"
)

const virtualIP = "10.245.1.10"

// enforcing succeeds on a machine that is set up as Red Hat's systems are.
const enforcing = "getenforce | grep -x Enforcing && firewall-cmd --state && nmcli -t connection show --active | grep ^lab:"

// reloadFirewall is what firewall-cmd --reload does, which gives up after 25 s.
const reloadFirewall = "busctl --timeout=600 call org.fedoraproject.FirewallD1 /org/fedoraproject/FirewallD1 org.fedoraproject.FirewallD1 reload"

// TestVMSELinuxMaster makes a master with a virtual IP of a machine with SELinux enforcing, NetworkManager and
// firewalld. Its pods run on a container, because the emulated processors are too slow for both.
func TestVMSELinuxMaster(t *testing.T) {
	v, s := setOutVM(t, vm.Enterprise, "m1", "w1")
	s.resume([]step{
		{"images", v.registry},
		{"a desk", v.furnish},
		{"first boot", func(s site) { v.firstBoot(s); v.run(s, eventually(enforcing)) }},
		{"the firewall is found", func(s site) {
			v.writeFile(s, vm.Address(), fmt.Sprintf("workers: [{name: w1, address: %s}]", s.Host(1).Address()),
				"mastersAsNodes: none", "frontDoor: {vip: "+virtualIP+"}")
			s.refuses(block(s.t, "docs/apply.md", "hactl apply"), "firewall", "nothing was changed")
		}},
		{"it is opened", v.openFirewall},
		{"a cluster", v.apply},
		{"an application", v.application},
		{"nothing was restarted", v.nothingRestarted},
		{"the units are apart", func(s site) {
			identities.Units(s.t, func(script string) string { return v.run(s, script) },
				"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-egress", "hactl-vip", "podmaster@kube-scheduler", "podmaster@kube-controller-manager")
		}},
		{"the network is reloaded", func(s site) {
			for _, command := range []string{reloadFirewall, "systemctl restart NetworkManager", "nmcli connection up lab"} {
				v.run(s, command)
				v.holdsVirtualIP(s)
			}
		}},
		{"nothing of hactl is denied", v.nothingDenied},
	})
}

// TestVMSELinuxWorker makes a worker of such a machine, with containerd 2. Its master is a container.
func TestVMSELinuxWorker(t *testing.T) {
	v, s := setOutVM(t, vm.Enterprise, "w1", "m1")
	s.resume([]step{
		{"images", v.registry},
		{"a desk", v.furnish},
		{"first boot", func(s site) { v.firstBoot(s); v.run(s, eventually(enforcing)) }},
		{"containerd 2", v.installContainerd},
		{"the firewall is opened", func(s site) {
			v.writeFile(s, s.Host(1).Address(), fmt.Sprintf("workers: [{name: w1, address: %s}]", vm.Address()))
			v.openFirewall(s)
		}},
		{"a cluster", v.apply},
		{"a memory limit", v.memoryLimit},
		{"pods on both sides, after a reload", func(s site) { v.run(s, reloadFirewall); v.acrossTheFirewall(s) }},
		{"nothing of hactl is denied", v.nothingDenied},
	})
}

func (v *vmSite) nothingDenied(s site) {
	v.run(s, `grep -q DAEMON_START /var/log/audit/audit.log*; test -z "$(grep -E 'denied.*comm="\(?(hactl|podmaster|kube-(api|sched|contr))' /var/log/audit/audit.log* | tee /dev/stderr)"`)
}

// containerdPackage makes a package that is laid out like Docker's containerd.io, whose settings turn the CRI off.
const containerdPackage = `mkdir -p tree/DEBIAN tree/usr/bin tree/etc/containerd tree/usr/lib/systemd/system
cp "$1"/containerd "$1"/containerd-shim-runc-v2 "$1"/ctr tree/usr/bin/
sed s,/usr/local/bin,/usr/bin, "$2/containerd.service" >tree/usr/lib/systemd/system/containerd.service
echo 'disabled_plugins = ["cri"]' >tree/etc/containerd/config.toml
printf '%s\n' 'Package: containerd.io' "Version: ${3#v}" 'Architecture: amd64' 'Depends: runc' 'Conflicts: containerd' \
	'Maintainer: lab' 'Description: containerd' >tree/DEBIAN/control
dpkg-deb -Znone -b tree containerd.io.deb`

func (v *vmSite) installContainerd(s site) {
	built, version, err := programs.Find(s.t.Context(), programs.Containerd)
	s.ok(err)
	source := output(s.t, clone(s.t)+"/test/containerd", nil, "go", "mod", "download", "-json", "github.com/containerd/containerd/v2")
	dir := s.t.TempDir()
	output(s.t, dir, nil, "sh", "-ec", containerdPackage, "sh", built, regexp.MustCompile(`"Dir": "(.*)"`).FindStringSubmatch(source)[1], version)
	s.ok(s.named("desk")[0].CopyTo(s.t.Context(), dir+"/containerd.io.deb", "/root/containerd.io.deb"))
	v.desk(s, fmt.Sprintf("scp containerd.io.deb %s:/var/tmp/", vm.Address()))
	v.run(s, "apt-get update; "+install+"/var/tmp/containerd.io.deb; systemctl enable --now containerd; ctr version | grep "+version)
}

// openFirewall runs the commands for firewalld that hactl prints. The last ones are those for a node.
func (v *vmSite) openFirewall(s site) {
	rules := v.desk(s, "hactl preflight --firewall -f cluster.yaml")
	all := regexp.MustCompile(`(?ms)^# firewalld$.*?^firewall-cmd --reload$`).FindAllString(rules, -1)
	if v.node == "w1" {
		all = all[len(all)-1:]
	}
	v.run(s, strings.Join(all, "\n"))
}

func (v *vmSite) holdsVirtualIP(s site) {
	s.t.Helper()
	v.desk(s, eventually("kubectl --server https://"+virtualIP+":6443 get --raw /readyz"))
}

// A pod on each node reaches one on the other, and the API.
func (v *vmSite) acrossTheFirewall(s site) {
	for from, to := range map[string]string{"m1": "w1", "w1": "m1"} {
		v.desk(s, fmt.Sprintf(`kubectl get service web-%[2]s || kubectl run web-%[2]s --image=nginx --port=80 --expose --overrides='{"spec": {"nodeName": "%[2]s"}}'
			kubectl get pod client-%[1]s || kubectl run client-%[1]s --image=busybox --overrides='{"spec": {"nodeName": "%[1]s"}}' -- sleep 86400
			`, from, to)+eventually(fmt.Sprintf("kubectl exec client-%s -- sh -c 'nc -w 20 kubernetes.default 443 </dev/null && timeout 20 wget -qO- http://web-%s'", from, to)))
	}
}
