package config

import "testing"

func TestDNSSettings(t *testing.T) {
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
		if text := newFormat + "addons: {dns: " + settings + "}\n"; want == "" {
			parsed(t, text)
		} else {
			refused(t, text, want, "cluster.yaml:5")
		}
	}
}
