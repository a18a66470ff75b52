package config

import (
	"strings"
	"testing"
)

func TestEgress(t *testing.T) {
	parse := func(version, more string) (*Cluster, error) {
		return Parse("cluster.yaml", []byte("apiVersion: "+version+"\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n"+more))
	}
	const theirs = "extraArgs: {" + EgressFlag + ": /etc/egress.yaml}"
	for _, c := range []struct {
		version, more string
		tunnels       bool
	}{
		{V1Alpha1, "", false},
		{V1Alpha1, "apiServer: {egress: {mode: tunnel}}", true},
		{V1, "", false},
		{V1, "mastersAsNodes: none", true},
		{V1, "mastersAsNodes: none\napiServer: {egress: {mode: direct}}", false},
		{V1, "mastersAsNodes: none\napiServer: {" + theirs + "}", false},
	} {
		cluster, err := parse(c.version, c.more)
		if err != nil {
			t.Fatal(err)
		}
		text, err := Marshal(cluster)
		if err != nil || cluster.Tunnels() != c.tunnels || strings.Contains(string(text), " egress:") != strings.Contains(c.more, "egress: ") {
			t.Errorf("%s, %q: tunnels %v, %v:\n%s", c.version, c.more, cluster.Tunnels(), err, text)
		}
	}
	for text, want := range map[string]string{
		"egress: {mode: konnectivity}":            "must be auto, tunnel or direct",
		"egress: {mode: tunnel}, " + theirs:       "either this or",
		"egress: {mode: tunnel, port: 6443}":      "apiServer.egress.port",
		"egress: {extraRanges: [10.97.0.0]}":      "must be a range",
		"egress: {extraRanges: [0.0.0.0/0]}":      "loopback or link-local",
		"egress: {extraRanges: [169.254.1.0/24]}": "loopback or link-local",
	} {
		if _, err := parse(V1, "apiServer: {"+text+"}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
