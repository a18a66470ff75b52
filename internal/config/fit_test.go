package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsFitTheMachines(t *testing.T) {
	const (
		head = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\n" +
			"masters: [{name: m1, address: 192.0.2.11}, {name: m2, address: 192.0.2.12}, {name: m3, address: 192.0.2.13}]\n"
		workers  = "workers: [{name: w1, address: 192.0.2.21}, {name: w2, address: 192.0.2.22}]\n"
		tainted  = "workers: [{name: w1, address: 192.0.2.21, taints: ['gpu=yes:NoSchedule']}]\n"
		reserved = "kubelet: {kubeReserved: {memory: 256Mi}}\n"
		small    = "kubernetes: {clusterCIDR: 10.244.0.0/22}\n"
		issuer   = "apiServer: {oidc: {clientID: a, issuerURL: 'https://id.example.com/a%s'}}"
	)
	for text, want := range map[string]string{
		small:                                    "",
		small + workers:                          "only 4 of the 5 nodes get a /24",
		small + workers + "mastersAsNodes: none": "",
		small + workers + "singletons: [{name: kube-scheduler}, {name: kube-controller-manager, extraArgs: {node-cidr-mask-size: 25}}]": "",

		workers + "addons: {logging: {storage: {node: w3}}}":    "no such machine",
		workers + "addons: {monitoring: {storage: {node: w3}}}": "no such machine",
		workers + "addons: {logging: {storage: {node: w2}}}":    "",
		"addons: {logging: {storage: {node: w3}}}":              "", // its workers join by hand
		tainted + "mastersAsNodes: none":                        "all nodes have taints",
		tainted:                                                 "",
		workers + "frontDoor: {host: 192.0.2.21}":               "is the worker w1",
		"frontDoor: {host: 192.0.2.12}":                         "is the master m2",
		"frontDoor: {host: 192.0.2.10}":                         "",

		workers + reserved: "what the masters keep",
		reserved:           "", // it is meant for the masters

		fmt.Sprintf(issuer, "/.well-known/openid-configuration"): "probably https://id.example.com/a]",
		fmt.Sprintf(issuer, ""):                                  "",
	} {
		if got := parsed(t, head+text).Warnings(); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: got %v, want %q", text, got, want)
		}
	}
	alone := parsed(t, "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 192.0.2.11, taints: ['db:NoSchedule']}]")
	if got := fmt.Sprint(alone.Warnings()); !strings.Contains(got, "masters[0].taints: all nodes have taints") {
		t.Error(got)
	}
	dual := parsed(t, "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 192.0.2.11, secondAddress: '2001:db8::11'}]\n"+
		"kubernetes: {serviceCIDR: '10.96.0.0/16,fd00:1::/112', clusterCIDR: '10.244.0.0/16,fd00:2::/56'}\nfrontDoor: {vip: '192.0.2.10,2001:db8::11'}")
	if got := fmt.Sprint(dual.Warnings()); !strings.Contains(got, "is masters[0].secondAddress") {
		t.Error(got)
	}
}
