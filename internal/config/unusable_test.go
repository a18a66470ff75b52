package config

import (
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/hactl/hactl/test/must"
)

const twoMasters = "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 192.0.2.21}, {name: m2, address: 192.0.2.22}]\n"

// These configurations still load, so that a master that has one starts.
func TestUnusable(t *testing.T) {
	key := must.Get(age.GenerateX25519Identity())(t)
	api := func(flags string) string { return "apiServer: {extraArgs: {" + flags + "}}" }
	scheduler := func(more string) string { return "singletons: [{name: kube-scheduler, " + more + "}]" }
	for text, want := range map[string]string{
		api("advertise-address: 192.0.2.21"):                        "advertise the address of one",
		api("advertise-address: 192.0.2.10"):                        "", // a virtual one
		api("bind-address: 192.0.2.21"):                             "its own master's address",
		api("bind-address: 127.0.0.1"):                              "its own master's address",
		api("bind-address: 0.0.0.0, secure-port: 6444"):             "",
		api("secure-port: 6443"):                                    "apiServer.port",
		api("oidc-client-id: shop"):                                 "apiServer.oidc",
		api("anonymous-auth: true"):                                 "anonymous requests",
		api("anonymous-auth: true, authentication-config: /a.yaml"): "",
		api("insecure-port: 0"):                                     "no longer has",
		scheduler("extraArgs: {bind-address: 192.0.2.21}"):          "loopback",
		scheduler("extraArgs: {bind-address: 0.0.0.0}"):             "",
		scheduler("extraArgs: {secure-port: 1234}"):                 "port 10259",

		scheduler("healthURL: 'https://127.0.0.1:1234', extraArgs: {secure-port: 1234}"): "",
		"etcd: {backup: {recipients: [age1" + strings.Repeat("q", 58) + "]}}":            "checksum",
		"etcd: {backup: {recipients: [" + key.Recipient().String() + "]}}":               "",
	} {
		c := parsed(t, twoMasters+text)
		if got := c.Unusable(); (len(got) == 0) != (want == "") || len(got) > 0 && !strings.Contains(got[0].Error(), want) {
			t.Errorf("%s: %v, want %q", text, got, want)
		}
	}
}

func TestDurationsInDays(t *testing.T) {
	c := parsed(t, twoMasters+"etcd: {backup: {every: 1d, rehearse: 1w}}")
	if every, err := c.Etcd.Backup.TestRestoreEvery(); err != nil || every != 7*24*time.Hour || c.Etcd.Backup.Every != 24*time.Hour {
		t.Errorf("%+v: %v, %v", c.Etcd.Backup, every, err)
	}
}

func TestAdvertiseAddressWithDiscovery(t *testing.T) {
	c := &Cluster{Discovery: &Discovery{Seeds: []string{"192.0.2.21", "192.0.2.22:7946", "m3.example.org"}, Expect: 3}}
	for address, refused := range map[string]bool{"192.0.2.21": true, "192.0.2.22": true, "192.0.2.10": false} {
		if why := c.FlagFault(KubeAPIServer, "advertise-address", address); (why != "") != refused {
			t.Errorf("%s: %q", address, why)
		}
	}
}
