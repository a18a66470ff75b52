package config

import (
	"slices"
	"strings"
	"testing"
)

const withFrontDoor = "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\nfrontDoor: "

func TestVIP(t *testing.T) {
	for text, want := range map[string][]string{ // the endpoint, the balancers' addresses, the certificate's names
		`{}`:               {"10.0.0.11:6443", "", ""},
		`{vip: 10.0.0.10}`: {"10.0.0.10:6443", "10.0.0.10:6443", "10.0.0.10"},
		`{vip: "FD00:0::10, 10.0.0.10", sans: [10.0.0.10]}`:                  {"[fd00::10]:6443", "[fd00::10]:6443 10.0.0.10:6443", "10.0.0.10 fd00::10"},
		`{vip: 10.0.0.10, host: k8s.example.com, vipHooks: {take: [/take]}}`: {"k8s.example.com:6443", "10.0.0.10:6443", "k8s.example.com 10.0.0.10"},
	} {
		c := parsed(t, withFrontDoor+text)
		got := []string{c.EndpointAddress(c.Masters[0]), strings.Join(c.VirtualAddresses(), " "), strings.Join(c.FrontDoor.Names(), " ")}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
		if file := written(t, Marshal, c); strings.Contains(file, "vip") != strings.Contains(text, "vip") {
			t.Errorf("%s is marshalled as %s", text, file)
		}
	}
}

func TestFaultsOfTheVIP(t *testing.T) {
	for text, want := range map[string]string{
		`{vip: 10.0.0.10/24}`:          "without prefix length",
		`{vip: k8s.example.com}`:       "goes into frontDoor.host",
		`{vip: "10.0.0.10,"}`:          "must be an IP address",
		`{vip: "10.0.0.10,10.0.0.20"}`: "at most one IPv4",
		`{vip: 127.0.0.9}`:             "free unicast",
		`{vip: "fe80::1"}`:             "free unicast",
		`{vip: "::ffff:10.0.0.10"}`:    "free unicast",
		`{vip: 10.0.0.11}`:             "a machine's own",
		`{vip: 10.96.0.7}`:             "lies inside kubernetes.serviceCIDR",
		`{vipInterface: eth0}`:         "need the address",

		`{vip: 10.0.0.10, host: 10.0.0.10, virtual: true}`:      "remove either",
		`{vip: 10.0.0.10, vipInterface: "eth 0"}`:               "such as eth0",
		`{vip: 10.0.0.10, vipHooks: {take: [take.sh]}}`:         "absolute path",
		`{vip: 10.0.0.10, vipHooks: {release: [/release]}}`:     "vipHooks.take",
		`{vip: 10.0.0.10, vipHooks: {take: [/t], timeout: 1h}}`: "from 1s to 2m",

		"{vip: 10.0.0.10}\nsingletons: [{name: vip, command: [/x]}]": "choose another",
	} {
		refused(t, withFrontDoor+text, want)
	}
}
