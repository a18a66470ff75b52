package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

const tunedFile = `apiVersion: hactl/v1
kind: Cluster
name: prod
kubelet: {maxPods: 200, memoryThrottlingFactor: 0.8, serializeImagePulls: false, systemReserved: {cpu: "1"}, allowedUnsafeSysctls: [net.core.somaxconn]}
sysctls: {vm.max_map_count: 262144, net.ipv4.ip_local_port_range: 1024 65000}
masters: [{name: m1, address: 10.0.0.11, labels: {topology.kubernetes.io/zone: a}, taints: [db:NoSchedule]}]
workers: [{name: w1, address: 10.0.0.21, kubelet: {maxPods: 50, systemReserved: {memory: 1Gi}}, sysctls: {vm.max_map_count: 9}}]
`

func TestAMachinesSettingsOverrideTheClusters(t *testing.T) {
	c := must.Get(Parse("cluster.yaml", []byte(tunedFile)))(t)
	w1 := c.TuningOf("w1")
	if got := fmt.Sprint(w1.Kubelet["maxPods"], w1.Kubelet["systemReserved"], w1.Sysctls["vm.max_map_count"]); got != "50 map[cpu:1 memory:1Gi]9" {
		t.Error(got)
	}
	if c.TuningOf("m1").Digest() != c.Digest() || w1.Digest() == c.Digest() {
		t.Error("the digests do not follow the settings")
	}
	if again := must.Get(Parse("again", must.Get(Brief(c))(t)))(t); !reflect.DeepEqual(again.TuningOf("w1"), w1) {
		t.Errorf("on the masters: %+v", again.TuningOf("w1"))
	}
}

func TestWrongSettingsOfNodesAreRefused(t *testing.T) {
	const ipv6 = "kubernetes: {serviceCIDR: '10.96.0.0/16,fd00:1::/112', clusterCIDR: '10.244.0.0/16,fd00:2::/56'}\n"
	for change, want := range map[[2]string]string{
		{"maxPods: 200", "maxpods: 200"}:                                     "write maxPods",
		{"maxPods: 200", "maxPods: -1"}:                                      "maxPods is -1: want 0 or more",
		{"maxPods: 200", "maxPods: 050"}:                                     "want a whole number",
		{"maxPods: 200", "maxPods: "}:                                        "leave the field out",
		{"maxPods: 200", "cpuManagerPolicy: Static"}:                         "want one of none, static",
		{"maxPods: 200", "imageGCHighThresholdPercent: 70"}:                  "more than imageGCLowThresholdPercent",
		{"maxPods: 200", "authorization: {mode: AlwaysAllow}"}:               "it protects the node",
		{"maxPods: 200", "readOnlyPort: 0"}:                                  "<nil>",
		{"maxPods: 50", "evictionSoft: {memory.available: 1Gi}"}:             "workers[0].kubelet",
		{"memory: 1Gi", "memory: 1GB"}:                                       "want an amount",
		{"vm.max_map_count: 9", "vm/../x: 9"}:                                "as sysctl -a prints it",
		{"vm.max_map_count: 9", `vm.max_map_count: "9\nkernel.x=1"`}:         "one line",
		{"vm.max_map_count: 9", "net.ipv4.ip_forward: 0"}:                    "must be 1",
		{"vm.max_map_count: 9", "net.ipv4.conf.all.forwarding: 0"}:           "must be 1",
		{"vm.max_map_count: 9", "net.ipv6.conf.all.forwarding: 0"}:           "<nil>",
		{"sysctls: {", ipv6 + "sysctls: {net.ipv6.conf.all.forwarding: 0, "}: "must be 1",
		{"kubelet: {", "supervisor: kubelet\nkubelet: {staticPodPath: '', "}: "stops its control plane",
		{"kubelet: {", "kubelet: {staticPodPath: '', "}:                      "<nil>",
		{"db:NoSchedule", "db"}:                                              "masters[0].taints[0]",
		{"name: prod", "name: prod\nmastersAsNodes: none"}:                   "only a node has labels",
	} {
		if _, err := Parse("cluster.yaml", []byte(strings.Replace(tunedFile, change[0], change[1], 1))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", change[1], err, want)
		}
	}
}
