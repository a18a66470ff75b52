//go:build lab && vm

package packages

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/hosts/vm"
)

// TestVMMaster takes a machine that has never seen hactl to a pod that answers, by the README's commands,
// and then through what befalls a machine with a kernel of its own.
func TestVMMaster(t *testing.T) {
	v, s := setOutVM(t, vm.Cloud, "m1")
	s.resume([]step{
		{"images", v.registry},
		{"a desk", v.furnish},
		{"first boot", v.firstBoot},
		{"a cluster", func(s site) { v.writeFile(s, vm.Address()); v.apply(s) }},
		{"an application", v.application},
		{"a network policy", v.policy},
		{"a memory limit", v.memoryLimit},
		{"nothing was restarted", v.nothingRestarted},
		{"a power cut, and a hang while it recovers", func(s site) { v.powerCut(s); v.hang(s); v.lostNothing(s) }},
		{"a reboot", v.reboot},
		{"an upgrade", v.upgrade},
		{"reset", func(s site) { v.run(s, "hactl reset --yes --wipe-voter"); v.isClean(s) }},
	})
}

// TestVMWorker does the same to a worker that is like a hardened Ubuntu 24.04. Its master is a container.
func TestVMWorker(t *testing.T) {
	v, s := setOutVM(t, vm.Cloud, "w1", "m1")
	s.resume([]step{
		{"images", v.registry},
		{"a desk", v.furnish},
		{"first boot", v.firstBoot},
		{"containerd 2", v.installContainerd},
		{"the umask 027", v.strictUmask},
		{"a cluster", func(s site) {
			v.writeFile(s, s.Host(1).Address(), fmt.Sprintf("workers: [{name: w1, address: %s}]", vm.Address()))
			v.apply(s)
		}},
		{"an application", v.application},
		{"a memory limit", v.memoryLimit},
		{"a power cut", func(s site) { v.powerCut(s); v.lostNothing(s) }},
		{"a reboot", v.reboot},
		{"an upgrade", v.upgrade},
		{"reset", func(s site) { v.run(s, "hactl reset --yes"); v.isClean(s) }},
	})
}
