//go:build lab && vm

package packages

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts/vm"
	"github.com/hactl/hactl/test/programs"
)

const virtualIP = "10.245.1.10"

// TestVMSELinux makes a master of a machine that is set up as Red Hat's systems are, with SELinux enforcing,
// NetworkManager, firewalld, and containerd 2. Its worker is a container.
func TestVMSELinux(t *testing.T) {
	v, s := setOutVM(t, vm.Enterprise, "m1", "w1")
	const enforcing = "getenforce | grep -x Enforcing && firewall-cmd --state && nmcli -t connection show --active | grep ^lab:"
	s.resume([]step{
		{"images", v.registry},
		{"a desk", v.furnish},
		{"first boot", func(s site) { v.firstBoot(s); v.run(s, eventually(enforcing)) }},
		{"containerd 2", v.installContainerd},
		{"the firewall is found", func(s site) {
			v.writeFile(s, vm.Address(), fmt.Sprintf("workers: [{name: w1, address: %s}]", s.Host(1).Address()),
				"mastersAsNodes: schedulable", "frontDoor: {vip: "+virtualIP+"}")
			s.refuses(block(s.t, "README.md", "hactl apply"), "firewall", "nothing was changed")
		}},
		{"it is opened", v.openFirewall},
		{"a cluster", v.apply},
		{"an application", v.application},
		{"a memory limit", v.memoryLimit},
		{"pods on both sides", v.acrossTheFirewall},
		{"nothing was restarted", v.nothingRestarted},
		{"the network is reloaded", func(s site) {
			for _, command := range []string{"firewall-cmd --reload", "systemctl restart NetworkManager", "nmcli connection up lab"} {
				v.run(s, command)
				v.holdsVirtualIP(s)
			}
			v.acrossTheFirewall(s)
		}},
		{"a reboot", func(s site) { v.reboot(s); v.holdsVirtualIP(s); v.run(s, enforcing) }},
		{"nothing of hactl is denied", func(s site) {
			v.run(s, `grep -q DAEMON_START /var/log/audit/audit.log*; test -z "$(grep -E 'denied.*comm="\(?(hactl|podmaster|kube-(api|sched|contr))' /var/log/audit/audit.log* | tee /dev/stderr)"`)
		}},
		{"reset", func(s site) { v.run(s, "hactl reset --yes --force"); v.isClean(s) }},
	})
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

// openFirewall runs the commands for firewalld that hactl prints.
func (v *vmSite) openFirewall(s site) {
	rules := v.desk(s, "hactl preflight --firewall -f cluster.yaml")
	v.run(s, strings.Join(regexp.MustCompile(`(?ms)^# firewalld$.*?^firewall-cmd --reload$`).FindAllString(rules, -1), "\n"))
}

func (v *vmSite) holdsVirtualIP(s site) {
	s.t.Helper()
	v.desk(s, eventually("kubectl --server https://"+virtualIP+":6443 get --raw /readyz"))
	v.serves(s)
}

// A pod on each node reaches one on the other, and the API.
func (v *vmSite) acrossTheFirewall(s site) {
	for from, to := range map[string]string{"m1": "w1", "w1": "m1"} {
		v.desk(s, fmt.Sprintf(`kubectl get service web-%[2]s || kubectl run web-%[2]s --image=nginx --port=80 --expose --overrides='{"spec": {"nodeName": "%[2]s"}}'
			kubectl get pod client-%[1]s || kubectl run client-%[1]s --image=busybox --overrides='{"spec": {"nodeName": "%[1]s"}}' -- sleep 86400
			`, from, to)+eventually(fmt.Sprintf("kubectl exec client-%s -- sh -c 'nc -w 20 kubernetes.default 443 </dev/null && timeout 20 wget -qO- http://web-%s'", from, to)))
	}
}
