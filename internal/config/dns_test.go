package config

import (
	"strings"
	"testing"
)

func TestDNSSettings(t *testing.T) {
	const header = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n"
	for settings, want := range map[string]string{
		`{replicas: 3, forward: [10.0.0.2, "10.0.0.3:5353", "fd00::1", "[fd00::1]:53"]}`: "",
		`{forward: [none]}`: "",
		`{plugins: "template IN A x { # {\n answer \"{{ .Name }} { 60\"\n}", servers: "corp:53 {\n forward . 10.0.0.2\n}"}`: "",
		`{replicas: -1}`:                 "addons.dns.replicas",
		`{forward: [none, 10.0.0.2]}`:    "addons.dns.forward[0]",
		`{forward: [dns.example.com]}`:   "addons.dns.forward[0]",
		`{forward: ["fe80::1%a {"]}`:     "addons.dns.forward[0]",
		`{forward: [127.0.0.53]}`:        "is CoreDNS itself",
		`{forward: [10.96.0.10]}`:        "is CoreDNS itself",
		`{plugins: "}\nother:53 {"}`:     "addons.dns.plugins: its braces",
		`{servers: "corp:53 {\n log\n"}`: "addons.dns.servers: its braces",
	} {
		_, err := Parse("c.yaml", []byte(header+"addons: {dns: "+settings+"}\n"))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "c.yaml:5")) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}
