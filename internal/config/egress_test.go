package config

import (
	"strings"
	"testing"
)

func TestEgress(t *testing.T) {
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
		cluster := parsed(t, "apiVersion: "+c.version+"\n"+oneMaster+c.more)
		if text := written(t, Marshal, cluster); cluster.Tunnels() != c.tunnels || strings.Contains(text, " egress:") != strings.Contains(c.more, "egress: ") {
			t.Errorf("%s, %q: tunnels %v:\n%s", c.version, c.more, cluster.Tunnels(), text)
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
		refused(t, newFormat+"apiServer: {"+text+"}", want)
	}
}
